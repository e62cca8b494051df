import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import { CauseKind, type Service, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { DEPLOYMENTS } from "@creel/shared/kinds/deployment";
import { hasSchedule, isDormantJob } from "@creel/shared/schedule";
import { awaitedByJob, hasSleepers, sleepChanges } from "../../../state/feature-state/mod.ts";
import {
  hasChangesOf,
  isJob,
  isLive,
  isOfCurrentRun,
  isPerNode,
  isWanted,
  type StoreView,
} from "../../../state/store/mod.ts";
import { createTasks, newCause, setDesiredState, stopTasks } from "../actions.ts";
import { affectedServices } from "../changed-services.ts";
import { fillSlots } from "../fill-slots.ts";
import type { Loop, LoopContext } from "../loop.ts";
import { currentSlots, emptySlots, isActive, lacksFirstTask, mayStillBeRunning } from "./run.ts";

/**
 * Runs the tasks of each job to completion, once per iteration. Completed tasks are kept; failed tasks are replaced by
 * the restart loop. A job with a schedule has tasks only for the runs that the loop `schedules` begins.
 */
export const jobs: Loop = (view, changed, context) => {
  const concernsAll =
    sleepChanges(changed).length > 0 || (hasSleepers(view) && hasChangesOf(changed, DEPLOYMENTS));
  const services = affectedServices(view, changed, concernsAll);
  return { actions: services.filter(isJob).flatMap((service) => reconcile(view, service, context)) };
};

function reconcile(view: StoreView, job: Service, context: LoopContext): Action[] {
  const all = view.recordsOfService(job.id);
  const earlier = all.filter((task) => !isOfCurrentRun(job, task));
  const actions = stopTasks(earlier.filter(isWanted), newCause(CauseKind.CAUSE_UPDATE));
  if (isDormantJob(job)) return actions;
  if (hasSchedule(job.spec)) {
    const { iteration, schedule } = job.jobStatus!;
    const run = schedule?.runs.find((each) => each.iteration === iteration);
    if (run?.endedAt) return [...actions, ...stopTasks(all.filter(isLive), newCause(CauseKind.CAUSE_MODE))];
    if (!run || earlier.some((task) => mayStillBeRunning(view, task))) return actions;
  }
  if (lacksFirstTask(view, job) && awaitedByJob(view, job).length > 0) return actions;
  return [...actions, ...fill(view, job, context)];
}

function fill(view: StoreView, job: Service, context: LoopContext): Action[] {
  const slots = currentSlots(view, job);
  const empty = emptySlots(view, job, slots, context.now);
  if (isPerNode(job)) {
    const desiredState = TaskState.TASK_STATE_RUNNING;
    const tasks = empty.map((key) => ({ id: context.newId(), slot: 0, nodeId: String(key), desiredState }));
    return createTasks(job.id, tasks, newCause(CauseKind.CAUSE_MODE));
  }
  const { mode } = job.spec;
  const total = mode?.$case === "replicatedJob" ? mode.value.totalCompletions : 0;
  const surplus = [...slots.values()].flat().filter((task) => task.slot >= total);
  // a completion that is no longer wanted must not count if the job is scaled up again
  const completed = surplus.filter((task) => task.state === TaskState.TASK_STATE_COMPLETE && isWanted(task));
  const cause = newCause(CauseKind.CAUSE_MODE);
  return [
    ...stopTasks(surplus.filter(isActive), cause),
    ...setDesiredState(
      completed.map(({ id }) => id),
      TaskState.TASK_STATE_REMOVE,
      cause,
    ),
    ...fillSlots(job, empty.map(Number), (slot) => slots.get(slot), context),
  ];
}
