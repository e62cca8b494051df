import { invalid } from "../errors/error.ts";
import type { Repository } from "../gen/creel/cluster/v1/volumes.ts";

/**
 * The allowed environment variables: storage credentials and connection settings. Others could make restic run arbitrary
 * programs.
 */
const VARIABLES =
  /^((AWS|B2|AZURE|GOOGLE|OS|ST|RCLONE|RESTIC_REST|RESTIC_AWS)_\w+|RESTIC_(COMPRESSION|PACK_SIZE|CACERT)|SSL_CERT_(FILE|DIR)|(https?|no)_proxy|(HTTPS?|NO)_PROXY)$/;
const LOCATION = /^(\/|(s3|sftp|rest|b2|azure|gs|swift|rclone):.|local:\/)/;
const SFTP = /^sftp:(\/\/([\w.-]+@)?([\w.-]+|\[[\da-f:]+\])(:\d+)?\/|([\w.-]+@)?\w[\w.-]*:)/i;
const MAX_BYTES = 64 << 10;

/** A backup repository's location with any password masked. */
export function shownRepository(location: string): string {
  return location.replace(/(:\/\/[^/:@]*):[^/]*@/, "$1:***@");
}

/** Compares key ids by prefix, because restic 0.14 prints only the first eight digits. */
export function isSameKey(a = "", b = ""): boolean {
  return a.slice(0, 8) === b.slice(0, 8);
}

/** Throws unless the repository's settings are valid and safe to pass to restic. */
export function checkRepository(repository: Repository): void {
  const { location, password, env, sshKey, sshKnownHosts } = repository;
  const texts = [location, password, sshKey, sshKnownHosts, ...Object.entries(env).flat()].join("");
  if (texts.length > MAX_BYTES || texts.includes("\0"))
    throw invalid("the repository's location and credentials must be text of at most 64 KiB");
  if (!LOCATION.test(location) || (location.startsWith("sftp:") && !SFTP.test(location)))
    throw invalid(
      `${shownRepository(location)} is not a valid repository: use /FOLDER, sftp:USER@HOST:/FOLDER or s3:HOST/BUCKET`,
    );
  if (password === "") throw invalid("the repository needs a password");
  if ((sshKey || sshKnownHosts) && !location.startsWith("sftp:"))
    throw invalid("SSH keys are only for sftp:");
  const unknown = Object.keys(env).find((name) => !VARIABLES.test(name));
  if (unknown)
    throw invalid(`${unknown} is not one of restic's variables for credentials, such as AWS_ACCESS_KEY_ID`);
}

/**
 * restic options that make ssh use the stored key and host keys instead of root's. `write` creates a file and returns its path.
 */
export function sshOptions(
  { location, sshKey, sshKnownHosts }: Repository,
  write: (name: string, content: string) => string,
): string[] {
  if (!location.startsWith("sftp:") || (sshKey === "" && sshKnownHosts === "")) return [];
  const file = (name: string, content: string) => `"${write(name, `${content.trimEnd()}\n`)}"`;
  const url = location.startsWith("sftp://") ? new URL(location) : undefined;
  const host = url ? url.hostname.replace(/^\[|\]$/g, "") : location.split(":")[1];
  const command = [
    "ssh -o BatchMode=yes",
    sshKey && `-o IdentitiesOnly=yes -i ${file("key", sshKey)}`,
    sshKnownHosts &&
      `-o StrictHostKeyChecking=yes -o GlobalKnownHostsFile=${file("hosts", sshKnownHosts).slice(1, -1)}`,
    url?.port && `-p ${url.port}`,
    url?.username && `-l ${url.username}`,
    `-s -- ${host} sftp`,
  ];
  // restic reads its options as CSV
  return ["-o", `"sftp.command=${command.filter(Boolean).join(" ").replaceAll('"', '""')}"`];
}

/** The minor versions of restic that Creel is tested with. Its output and options change between them. */
export const RESTIC_MINORS = { oldest: 14, newest: 19 };

/** The minor version in the output of `restic version`; infinite from 1.0 on, and NaN if there is none. */
export function resticMinor(output: string): number {
  const [, major, minor] = /^restic (\d+)\.(\d+)\./m.exec(output) ?? [];
  return Number(major) > 0 ? Number.POSITIVE_INFINITY : Number(minor);
}

/** Why this restic version is unsupported, if it is. Newer versions are accepted, so that a system update cannot stop backups. */
export function resticProblem(output: string): string | undefined {
  const { oldest } = RESTIC_MINORS;
  if (resticMinor(output) >= oldest) return undefined;
  const found = /^restic \S+/m.exec(output)?.[0] ?? "a restic of unknown version";
  return `${found} is installed, but Creel needs 0.${oldest} or newer: upgrade it, or install a release of Creel, which includes it`;
}
