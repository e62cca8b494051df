// The release files that `npm run release` writes and clients read. deploy/install.sh repeats these names.

/** The list of a release's files with their checksums, in the format of sha256sum. */
export const CHECKSUMS = "SHA256SUMS";
/** Made by `ssh-keygen -Y sign`. */
export const SIGNATURE = `${CHECKSUMS}.sig`;
/** Prevents a signature made with the same key for another purpose from being accepted. */
export const SIGNATURE_NAMESPACE = "creel-release";
/** The file in each release package that holds its {@link Publisher}. */
export const PUBLISHER_FILE = "release.json";

/** Where releases come from. */
export interface Publisher {
  /** The base URL of the releases; empty if the release was built without one. */
  url: string;
  /** The public key, as OpenSSH writes it. */
  key: string;
}
