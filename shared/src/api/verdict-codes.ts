/**
 * Whether a service has converged to its spec.
 *
 * - `converged`: every slot has a task of the current spec that is ready or has completed.
 * - `converging`: it may still converge without intervention.
 * - `stuck`: it cannot converge without intervention.
 * - `paused`: its update or rollback has stopped after a failure.
 * - `rolled-back`: the expected change has failed, and is being or has been rolled back.
 * - `timed-out`: the expected change has made no progress within its timeout.
 */
export type VerdictState = "converged" | "converging" | "stuck" | "paused" | "rolled-back" | "timed-out";

/** The type of a task's error. */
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

/** Whether the state is a failure, so that a client should stop waiting. */
export function isFailure(state: VerdictState): boolean {
  return state !== "converged" && state !== "converging";
}
