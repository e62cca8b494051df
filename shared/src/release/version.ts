import manifest from "../../../package.json" with { type: "json" };
import { CreelError } from "../errors/error.ts";

/** The version of this release. Cargo.toml repeats it, which a test checks. */
export const VERSION: string = manifest.version;

/** The oldest release whose nodes work with this release's nodes and client. */
export const OLDEST_PEER = "0.8.0";

/** Whether a node's version is known to be older than {@link OLDEST_PEER}. */
export function isVersionTooOld(version: string | undefined): boolean {
  if (!version) return false;
  return version.localeCompare(OLDEST_PEER, "en", { numeric: true }) < 0;
}

/** The error for nodes older than {@link OLDEST_PEER}, which says how to upgrade them. */
export function tooOldError(names: string[]): CreelError {
  return new CreelError("release_too_old", { nodes: names.toSorted().join(", "), oldest: OLDEST_PEER });
}
