// What `npm run release` writes and clients read. deploy/install.sh has the same names.

/** The list of a release's files with their checksums, in the format of sha256sum. */
export const CHECKSUMS = "SHA256SUMS";
/** Made by `ssh-keygen -Y sign`. */
export const SIGNATURE = `${CHECKSUMS}.sig`;
/** A signature that the same key has made for another purpose does not count. */
export const SIGNATURE_NAMESPACE = "creel-release";
/** The file of a release's packages that has their {@link Publisher}. */
export const PUBLISHER_FILE = "release.json";

/** Where releases come from. */
export interface Publisher {
  /** The folder's address; empty if the release was made without one. */
  url: string;
  /** The public key, as OpenSSH writes it. */
  key: string;
}
