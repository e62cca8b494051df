import type { LoopFailure } from "../gen/creel/cluster/v1/objects.ts";

/** The user-facing message for a failing leader loop. */
export function loopFailureText({ loop, error }: LoopFailure): string {
  return `the leader's ${loop} loop is failing, so its work is not done: ${error} (a bug in Creel: the leader's log has details)`;
}
