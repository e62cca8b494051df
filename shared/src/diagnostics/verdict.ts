/**
 * How a service stands with its spec.
 *
 * - `converged`: every slot has a task of the current spec that is ready, or has done its work.
 * - `converging`: not yet, but it may get there by itself.
 * - `stuck`: it does not get there unless somebody changes something.
 * - `paused`: its update or rollback has stopped at a failure.
 * - `rolled-back`: the change that was expected has failed, and the service goes back, or has.
 * - `timed-out`: the change that was expected has made no progress in its time.
 */
export type VerdictState = "converged" | "converging" | "stuck" | "paused" | "rolled-back" | "timed-out";

/** What is wrong with a task. */
export type TaskErrorCode =
  | "no-address"
  | "no-place"
  | "rejected"
  | "volume-in-use"
  | "not-started"
  | "exited"
  | "out-of-memory"
  | "unhealthy"
  | "unreachable"
  | "bad-answers"
  | "hook-failed"
  | "neighbour-ended"
  | "container-gone"
  | "internal";

/** Why a service has not converged: the error of a task, or one of these. */
export type VerdictCode =
  | TaskErrorCode
  | "port-taken"
  | "keeps-ending"
  | "ended"
  | "update-failed"
  | "wake-failed"
  | "node-down"
  | "restart-delay"
  | "turn"
  | "no-member"
  | "preparing"
  | "starting"
  | "running"
  | "stopping"
  | "updating"
  | "settling";

/** Whether waiting longer is of no use. */
export function isFailure(state: VerdictState): boolean {
  return state !== "converged" && state !== "converging";
}
