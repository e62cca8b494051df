// Before a stack rolls back, its new tasks that write to data get time to show what they do. No further new task starts meanwhile.
//
// | a new task that writes to data                                  | the rollback                          |
// |-----------------------------------------------------------------|---------------------------------------|
// | is starting, and its service has not failed                     | waits 45 s, and then leaves it alone  |
// | is starting, and has missed its deadline                        | leaves it alone                       |
// | has a new image, whose other tasks exited and changed no file   | stops it, so that its node checks too |
// | has a new image, and has just become ready                      | waits 10 s, in case it exits          |
import { append, type Millis, maxOf } from "@creel/shared";
import { CauseKind, type Service, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { write } from "@creel/shared/kind";
import { ROLLOUTS } from "@creel/shared/kinds/rollout";
import { currentTasks } from "../../../../diagnostics/causes/progress.ts";
import { createTasks, newCause, stopTasks } from "../../../../orchestration/loops/actions.ts";
import { mayStillBeRunning } from "../../../../orchestration/loops/jobs/run.ts";
import { DEADLINE_MS } from "../../../../orchestration/loops/readiness/start-waits.ts";
import { exitedOnItsOwn, STARTUP_PERIOD } from "../../../../orchestration/loops/restart-policy.ts";
import {
  acceptsTraffic,
  isFinished,
  isLive,
  isPerNode,
  isWanted,
  type StoreView,
  type TaskRecord,
  writesData,
} from "../../../../state/store/mod.ts";
import { rolloutIn } from "../rollout/begin.ts";
import { isDue, type Round } from "../round.ts";
import { type InheritedData, inheritedData, updatedServices } from "./converted-data.ts";

/** A task that may be recovering, importing or migrating its data. Undefined if another task of its version has exited. */
export function startingWriter(view: StoreView, service: Service): TaskRecord | undefined {
  const tasks = currentTasks(view, service);
  const isStarting = (task: TaskRecord): boolean =>
    isLive(task) && task.state === TaskState.TASK_STATE_STARTING;
  return tasks.some(exitedOnItsOwn) ? undefined : tasks.find((task) => isStarting(task) && writesData(task));
}

/** Returns true while the rollback has to wait. */
export function awaitDataWriters(round: Round): boolean {
  const { view, now } = round;
  const updated = updatedServices(round);
  const rollouts = updated.flatMap(({ service }) => rolloutIn(round, service) ?? []);
  const since = maxOf(
    rollouts.map(({ plan, phaseSince }) => (plan.isHeld ? phaseSince : now)),
    0,
  );
  const isStarting = updated.some(
    ({ step, service }) => step.state !== "failed" && startingWriter(view, service),
  );
  const data = inheritedData(round);
  const until = maxOf(
    data.flatMap((each) => writerDeadlines(view, each, since)),
    isStarting ? since + DEADLINE_MS.short : 0,
  );
  if (isDue(round, until)) return false;

  const running = rollouts.filter(({ plan }) => !plan.isHeld);
  const held = running.map((each) =>
    ROLLOUTS.put({ ...each, phaseSince: now, plan: { ...each.plan, isHeld: true } }),
  );
  if (held.length > 0) round.actions.push(write(held));
  const inspected = data.filter(seemsUnchanged).flatMap(({ writers }) => writers.filter(acceptsTraffic));
  for (const task of new Set(inspected)) replaceLater(round, task);
  return true;
}

/** Whether some of its new tasks have ended, and none of those has changed a file. */
function seemsUnchanged({ writers }: InheritedData): boolean {
  const ended = writers.filter(isFinished);
  return ended.length > 0 && ended.every(({ dataUnchanged }) => dataUnchanged);
}

/** Until when each running writer may yet prove that the data is unchanged. */
function writerDeadlines(view: StoreView, data: InheritedData, since: Millis): Millis[] {
  if (data.writers.some((task) => isFinished(task) && !task.dataUnchanged)) return [];
  return data.writers
    .filter((task) => mayStillBeRunning(view, task))
    .map((task) => {
      if (!isWanted(task)) return since + DEADLINE_MS.long;
      if (seemsUnchanged(data)) return since + DEADLINE_MS.short;
      return Math.min(task.runningSince || since, since) + STARTUP_PERIOD;
    });
}

/** Stops the task. Its replacement keeps the slot, and starts only if the service is not rolled back. */
function replaceLater({ view, actions, newId }: Round, task: TaskRecord): void {
  const cause = newCause(CauseKind.CAUSE_ROLLBACK);
  const nodeId = isPerNode(view.service(task.serviceId)!) ? task.nodeId : "";
  const next = { id: newId(), slot: task.slot, nodeId, desiredState: TaskState.TASK_STATE_READY };
  append(actions, [...stopTasks([task], cause), ...createTasks(task.serviceId, [next], cause)]);
}
