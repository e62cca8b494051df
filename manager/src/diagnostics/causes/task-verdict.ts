import type { Millis } from "@creel/shared";
import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { hasFailed, type StoreView, type TaskRecord } from "../../state/store/mod.ts";
import { terminationCode, type VerdictCause } from "./cause.ts";
import { failureText } from "./format.ts";
import { Progress } from "./progress.ts";
import { stuckCause } from "./stuck.ts";

/** A subset of a service's tasks, of any spec version, whose slots must all become ready. */
export interface AwaitedTasks {
  tasks: TaskRecord[];
  /** Earlier failures do not count. */
  since: Millis;
  /** How long the tasks must stay ready. */
  steadyMs: Millis;
  /** This many failed tasks end the wait, even if they ran for a while. */
  maxFailures: number;
}

/** Whether the tasks are ready, or else why they cannot be. */
export function verdictOfTasks(
  view: StoreView,
  service: Service,
  now: Millis,
  { tasks, since, steadyMs, maxFailures }: AwaitedTasks,
): { isReady: boolean; stuck?: VerdictCause | undefined } {
  const progress = new Progress(view, service, now, tasks);
  if (!progress.unconfirmedTask && progress.readyFor(steadyMs) >= progress.wanted) return { isReady: true };
  const failed = progress.tasks.filter((task) => hasFailed(task) && task.updatedAt >= since);
  const [task] = failed;
  if (task && failed.length >= maxFailures)
    return { isReady: false, stuck: { code: terminationCode(task), text: failureText(task.err), task } };
  const allRun = progress.readyFor(0) >= progress.wanted;
  return { isReady: false, stuck: allRun ? undefined : stuckCause(view, service, now, { tasks, since }) };
}
