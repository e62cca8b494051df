// Converts the records in Raft's log, its snapshots and cluster backups when they are decoded. Managers of two releases apply
// the same log, so a migration must not change a field by which the store accepts an action or counts it as a change.

import { TaskError, TaskState, type TaskStatus, type UpdateStatus } from "../gen/creel/cluster/v1/objects.ts";
import { Overlap, type Rollout, UpdatePlan } from "../gen/creel/cluster/v1/probation.ts";
import { type Migrate, type Migration, migrateBy } from "./migration.ts";

/** The records that have migrations. That of a stored kind has the kind's name. */
export interface RaftRecords {
  "task-status": TaskStatus;
  "update-status": UpdateStatus | undefined;
  probation: Rollout;
}

/** Oldest first. */
export const RAFT_MIGRATIONS: readonly Migration<RaftRecords>[] = [
  { until: "0.3.0", name: "task error codes", record: "task-status", convert: withErrorCode },
  { until: "0.3.0", name: "failed tasks of updates", record: "update-status", convert: withTaskId },
  { until: "0.4.0", name: "phases of rollouts", record: "probation", convert: withPhase },
];

export const migrateRecord: Migrate<RaftRecords> = migrateBy(RAFT_MIGRATIONS);

const EXIT_PREFIX = /^task: non-zero exit \(-?\d+\)(: )?/;
/** How a worker's texts begin, after the exit code. */
const ERROR_PREFIXES: [string, TaskError][] = [
  ["out of memory", TaskError.TASK_ERROR_OUT_OF_MEMORY],
  ["unhealthy container", TaskError.TASK_ERROR_UNHEALTHY],
  ["post_start ", TaskError.TASK_ERROR_HOOK_FAILED],
  ["the task whose namespaces it shares has ended", TaskError.TASK_ERROR_NEIGHBOUR_ENDED],
  ["the task's container no longer exists", TaskError.TASK_ERROR_CONTAINER_GONE],
];

/** A worker's error was only a text. */
function withErrorCode(status: TaskStatus): TaskStatus {
  const { state, err, errCode } = status;
  const hasError = err !== "" || state === TaskState.TASK_STATE_FAILED;
  if (errCode || !hasError || state <= TaskState.TASK_STATE_PENDING) return status;
  return { ...status, errCode: codeOfText(status) };
}

function codeOfText({ state, message, err }: TaskStatus): TaskError {
  if (state === TaskState.TASK_STATE_REJECTED) return TaskError.TASK_ERROR_REJECTED;
  if (state < TaskState.TASK_STATE_STARTING) return TaskError.TASK_ERROR_VOLUME_IN_USE;
  if (state === TaskState.TASK_STATE_STARTING) return TaskError.TASK_ERROR_UNREACHABLE;
  if (state === TaskState.TASK_STATE_RUNNING) return TaskError.TASK_ERROR_UNHEALTHY;
  if (message === "starting") return TaskError.TASK_ERROR_NOT_STARTED;
  const cause = err.replace(EXIT_PREFIX, "");
  const other = cause === err ? TaskError.TASK_ERROR_INTERNAL : TaskError.TASK_ERROR_EXITED;
  return ERROR_PREFIXES.find(([text]) => cause.startsWith(text))?.[1] ?? other;
}

/** Only the message named the task for which an update was paused or rolled back. */
function withTaskId(status: UpdateStatus | undefined): UpdateStatus | undefined {
  if (!status || status.taskId !== undefined) return status;
  const taskId = /termination of task (\S+)$/.exec(status.message)?.[1];
  return taskId ? { ...status, taskId } : status;
}

/** A rollout had no phase and no plan. These values change nothing until its next transition. */
function withPhase(rollout: Rollout): Rollout {
  if (rollout.phase !== "") return rollout;
  const { passed, hasChecks, earlier, admitted, overlap, baseline } = rollout;
  const speaksHttp = Object.values(baseline?.answers ?? {}).some(({ answers }) =>
    answers.some(({ status }) => status > 0),
  );
  const plan = UpdatePlan.fromPartial({
    startFirst: overlap === Overlap.OVERLAP_IF_HTTP ? speaksHttp : overlap === Overlap.OVERLAP_ALWAYS,
    isHeld: true,
    isSupervised: true,
    staysOpen: true,
    traffic: "both",
    needsClearance: hasChecks && !passed,
    cleared: [...earlier, ...admitted],
  });
  return { ...rollout, phase: passed ? "finishing" : "starting", plan };
}
