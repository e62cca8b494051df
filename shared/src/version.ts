import manifest from "../../package.json" with { type: "json" };
import { CreelError } from "./errors/error.ts";

/** The version of this release. Cargo.toml repeats it, which a test checks. */
export const VERSION: string = manifest.version;

/** The oldest release whose nodes work with this release's nodes and client. It accepts all earlier ones as peers. */
export const OLDEST_PEER = "0.4.0";

/** The error for nodes older than {@link OLDEST_PEER}, which says how to upgrade them. */
export function tooOldError(names: string[]): CreelError {
  return new CreelError("release_too_old", { nodes: names.toSorted().join(", "), oldest: OLDEST_PEER });
}
