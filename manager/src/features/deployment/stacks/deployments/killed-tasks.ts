// Tells the user what it has cost that old tasks did not exit on their stop signal.
import type { Millis } from "@creel/shared";
import { TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { graceSeconds } from "@creel/shared/grace-period";
import type { TaskRecord } from "../../../../state/store/mod.ts";
import type { Round } from "../round.ts";

/** The exit code of a process that was killed with SIGKILL. */
const SIGKILLED = 137;

const graceOf = (task: TaskRecord): Millis => graceSeconds(task) * 1000;

function wasKilled(task: TaskRecord, since: Millis): boolean {
  const { state, exitCode, stoppedBy, updatedAt, spec } = task;
  if (state !== TaskState.TASK_STATE_SHUTDOWN || exitCode !== SIGKILLED) return false;
  if (!stoppedBy || stoppedBy.at < since || /^(9|(SIG)?KILL)$/i.test(spec.container.stopSignal)) return false;
  return graceOf(task) > 0 && updatedAt - stoppedBy.at >= graceOf(task);
}

/** Grace periods that ran at the same time count once. */
function timeWaited(tasks: TaskRecord[]): Millis {
  let [total, end] = [0, 0];
  const startOf = (task: TaskRecord): Millis => task.updatedAt - graceOf(task);
  for (const task of tasks.toSorted((a, b) => startOf(a) - startOf(b))) {
    total += Math.max(0, task.updatedAt - Math.max(end, startOf(task)));
    end = Math.max(end, task.updatedAt);
  }
  return total;
}

/** One message for all tasks that this deployment had to kill. Empty if there were none. */
export function killedTasksNote({ view, deployment }: Round): string[] {
  const services = deployment.steps
    .flatMap(({ changes, service }) => (changes && view.serviceByName(service)) || [])
    .map(({ id, spec }) => ({
      spec,
      killed: view.recordsOfService(id).filter((task) => wasKilled(task, deployment.startedAt)),
    }))
    .filter(({ killed }) => killed.length > 0);
  if (services.length === 0) return [];
  const tasks = services.flatMap(({ killed }) => killed);
  const names = services.map(({ spec }) => spec.name).join(", ");
  const remedies = [
    services.some(({ spec }) => !spec.task.container.init) &&
      "Set init: true, since a container's first process ignores SIGTERM unless it handles it",
    tasks.some(({ spec }) => spec.container.init) &&
      "With init: true, check stop_signal, or raise stop_grace_period if the program needs longer",
  ].filter(Boolean);
  const cost = `Old containers of ${names} were killed after their grace period, which cost ${Math.round(timeWaited(tasks) / 1000)}s`;
  return [[cost, ...remedies].join(". ")];
}
