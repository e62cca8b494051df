import type { Service } from "@creel/shared/api/services";
import type { Task } from "@creel/shared/api/tasks";
import { plural } from "../../output/format.ts";

/** The fields of a task that show its progress. */
export type TaskView = Pick<Task, "ID" | "Slot" | "NodeID" | "DesiredState"> & {
  Status: Pick<Task["Status"], "State"> & Partial<Task["Status"]>;
};

/** The progress of a service towards its desired state. */
export interface Progress {
  /** All desired tasks run, or a job's tasks are complete, and no update is in progress. */
  done: boolean;
  /** Why the service cannot converge without a change. */
  stopped?: string;
  headline: string;
  /** What the service waits for: a line for each reason, the most frequent first. */
  reasons: string[];
  /** Grows with progress only: a task that fails and is replaced does not count. */
  advanced: number;
}

const IN_PROGRESS = new Set(["updating", "rollback_started"]);
/** What a task waits for in each state before it runs. */
const WAITING_FOR: Record<string, string> = {
  new: "waiting for addresses",
  allocated: "waiting for addresses",
  pending: "waiting for a node",
  assigned: "waiting for NODE to take it",
  accepted: "accepted by NODE",
  preparing: "preparing on NODE: image, mounts, networks",
  ready: "ready on NODE, waits for its turn to start",
  starting: "starting on NODE",
};

/**
 * Derives a service's progress from its tasks. `current`: the tasks with the newest spec. `isRollback`: a rollback was
 * requested, so it is not a failure.
 */
export function progressOf(
  service: Service,
  tasks: TaskView[],
  current: TaskView[],
  nodeName: (id: string) => string,
  isRollback: boolean,
): Progress {
  const {
    RunningTasks: running = 0,
    DesiredTasks: desired = 0,
    CompletedTasks: completed = 0,
  } = service.ServiceStatus ?? {};
  const { State: update = "", Message: message = "" } = service.UpdateStatus ?? {};
  const job = service.Spec.Mode.ReplicatedJob;
  const isJob = job !== undefined || service.Spec.Mode.GlobalJob !== undefined;
  // for a global job, only tasks that have not completed count as desired
  const total = job?.TotalCompletions ?? (isJob ? completed + desired : desired);
  const ready = current.filter((task) => isDesiredRunning(task) && task.Status.State === "running");
  const surplus = isJob ? 0 : Math.max(0, running - desired);
  const progress: Progress = {
    done: isJob
      ? completed >= total && total > 0
      : running + ranOnce(current) === desired && !IN_PROGRESS.has(update),
    headline: isJob
      ? `${completed} of ${plural(total, "task")} done, ${running} running`
      : runningText(running, desired),
    reasons: reasonsOf(tasks, current, nodeName, surplus),
    advanced: ready.length + completed - surplus,
  };
  if (IN_PROGRESS.has(update))
    progress.headline += `, ${ready.length} of them with the ${isRollback || update !== "updating" ? "spec before" : "new spec"}`;
  const stopped = stopCause(update, message, isRollback);
  if (stopped !== undefined) progress.stopped = stopped;
  return progress;
}

/** The number of slots whose task has completed and, by the restart policy, is not replaced. */
function ranOnce(tasks: TaskView[]): number {
  const busy = new Set(
    tasks.filter((task) => isDesiredRunning(task) || task.DesiredState === "ready").map(slotKey),
  );
  const completed = tasks.filter(
    (task) => task.Status.State === "complete" && task.DesiredState === "shutdown",
  );
  return new Set(completed.map(slotKey).filter((slot) => !busy.has(slot))).size;
}

function runningText(running: number, desired: number): string {
  return `${running} of ${plural(desired, "task")} ${desired === 1 ? "runs" : "run"}`;
}

function stopCause(update: string, message: string, isRollback: boolean): string | undefined {
  const why = message === "" ? "" : `: ${message}`;
  if (update === "paused") return `service update paused${why}`;
  if (update === "rollback_paused") return `service rollback paused${why}`;
  if (update === "rollback_completed" && !isRollback) return `service rolled back${why}`;
  return undefined;
}

function reasonsOf(
  tasks: TaskView[],
  current: TaskView[],
  nodeName: (id: string) => string,
  surplus: number,
): string[] {
  const counts = new Map<string, number>();
  const add = (reason: string) => counts.set(reason, (counts.get(reason) ?? 0) + 1);
  const failures = lastFailures(current);
  for (const task of tasks) {
    const { State: state, Err: error } = task.Status;
    if (!isDesiredRunning(task) && task.DesiredState !== "ready") continue;
    const waits = WAITING_FOR[state];
    if (waits === undefined) continue;
    const failed = failures.get(slotKey(task));
    const why = error ?? (failed === undefined ? undefined : `the one before ended: ${failed}`);
    const text = waits.replace("NODE", task.NodeID ? nodeName(task.NodeID) : "its node");
    add(why === undefined ? text : `${text}: ${why}`);
  }
  if (surplus > 0) counts.set("still stopping", surplus);
  if (counts.size === 0) for (const error of failures.values()) add(`failed: ${error}`);
  return [...counts]
    .sort((a, b) => b[1] - a[1])
    .map(([reason, count]) => `${plural(count, "task")} ${reason}`);
}

/** A job's task has the desired state `complete`. */
const isDesiredRunning = ({ DesiredState }: TaskView) =>
  DesiredState === "running" || DesiredState === "complete";

const slotKey = (task: TaskView) => `${task.Slot ?? task.NodeID}`;

/** The newest error in each slot. */
function lastFailures(tasks: TaskView[]): Map<string, string> {
  const found = new Map<string, { at: string; error: string }>();
  for (const task of tasks) {
    const { State: state, Err: error, Timestamp: at = "" } = task.Status;
    if ((state !== "failed" && state !== "rejected") || !error) continue;
    const before = found.get(slotKey(task));
    if (before === undefined || before.at <= at) found.set(slotKey(task), { at, error });
  }
  return new Map([...found].map(([slot, { error }]) => [slot, error]));
}
