import { append, type Millis, maxOf } from "@creel/shared";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import { TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Deployment } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { write, writeIfAny } from "@creel/shared/kind";
import {
  contentOf,
  DEPLOYMENTS,
  deploymentsOf,
  hasEnded,
  MANUAL_CHANGES,
  STACK_VALUES,
} from "@creel/shared/kinds/deployment";
import { ROLLOUTS, SITE_WATCHES } from "@creel/shared/kinds/rollout";
import { factsIn } from "@creel/shared/service-facts";
import { sentParts } from "@creel/shared/stack";
import type { LoopOptions } from "../../../../feature.ts";
import { rollBack } from "../../../../orchestration/loops/actions.ts";
import type { Loop } from "../../../../orchestration/loops/mod.ts";
import { stopNewTasks } from "../../../../orchestration/loops/updater/failures.ts";
import { hasTwoVersions } from "../../../../state/feature-state/mod.ts";
import {
  type ChangeSet,
  changesOf,
  hasChangesOf,
  isFinished,
  isLive,
  type StoreView,
  stackOf,
} from "../../../../state/store/mod.ts";
import { valuesOf } from "../changes.ts";
import { keptUntil, stopKeptTask } from "../rollout/keep-old.ts";
import { isDue, serviceRemoval, type Timer } from "../round.ts";

const HISTORY = 10;
/** How long an uploaded value is retained before a deployment references it. */
const UNUSED_VALUE_MS = 10 * 60_000;
/** How long a client has to read the result of a deployment that has left no service, or of a one-off task. */
const RESULT_MS = 60_000;

/** Deletes the records that only a running deployment needs, and the jobs that users have killed. */
export function leftovers({ isDryRun }: LoopOptions): Loop {
  return (view, _changed, { now }) => {
    const timer: Timer = { now, wakeAt: Infinity };
    const deployments = view.of(DEPLOYMENTS);
    const actions = endedRollouts(view, timer);
    // A failed deployment's site watch is retained, to report whether the rollback restored the sites.
    for (const { id, meta, deployment } of view.list(SITE_WATCHES))
      if ((deployments.get(deployment)?.state ?? "completed") === "completed")
        actions.push(write([SITE_WATCHES.remove(id, meta.version)]));
    // Remove a killed job's service, since a task that was only stopped would be replaced.
    for (const id of new Set(deployments.list().flatMap(({ killedJobs }) => killedJobs)))
      if (view.service(id)) actions.push(serviceRemoval(id));
    for (const { id, deployment } of view.list(MANUAL_CHANGES))
      if (!isOpen(deployments.get(deployment))) actions.push(write([MANUAL_CHANGES.remove(id)]));
    return { actions, wakeAt: isDryRun ? Infinity : timer.wakeAt };
  };
}

const isOpen = (deployment: Deployment | undefined): boolean => !!deployment && !hasEnded(deployment);

/** Removes the rollouts whose steps have ended, and those that have kept a task for long enough. */
function endedRollouts(view: StoreView, timer: Timer): Action[] {
  const actions: Action[] = [];
  for (const rollout of view.list(ROLLOUTS)) {
    const deployment = view.of(DEPLOYMENTS).get(rollout.deployment);
    const service = view.service(rollout.id);
    const name = service?.spec.name;
    const state = deployment?.steps.find(({ service }) => service === name)?.state;
    if (isOpen(deployment) && (rollout.plan.isHeld || (state !== "done" && state !== "failed"))) continue;
    if (rollout.phase === "keeping" && !isDue(timer, keptUntil(view, rollout))) continue;
    if (service?.previousSpec && hasTwoVersions(view, service)) {
      // Without its record, the canary would replace the old version.
      const message = "rolled back because the deployment of its canary has ended";
      const status = { state: "rollback_started", startedAt: timer.now, completedAt: 0, message } as const;
      append(actions, [...stopNewTasks(view, service, "all"), rollBack(service, status)]);
      continue;
    }
    append(actions, stopKeptTask(view, rollout));
    actions.push(write([ROLLOUTS.remove(rollout.id, rollout.meta.version)]));
  }
  return actions;
}

/** Deletes old deployments, the history of removed stacks, unused values and abandoned one-off tasks. */
export function cleanup(): Loop {
  let timer: Timer = { now: 0, wakeAt: Infinity };
  return (view, changed, { now }) => {
    const actions: Action[] = [];
    if (timer.wakeAt <= now || concerns(view, changed)) {
      timer = { now, wakeAt: Infinity };
      const writes = [
        ...oldDeployments(view, timer).map(({ id }) => DEPLOYMENTS.remove(id)),
        ...unusedValues(view, timer).map(({ id, meta }) => STACK_VALUES.remove(id, meta.version)),
      ];
      append(actions, [...writeIfAny(writes), ...abandonedRuns(view, timer).map(serviceRemoval)]);
    }
    return { actions, wakeAt: timer.wakeAt };
  };
}

function concerns(view: StoreView, changed: ChangeSet): boolean {
  if (changed.full || hasChangesOf(changed, STACK_VALUES)) return true;
  if (changesOf(DEPLOYMENTS, changed).some(({ after }) => !after || hasEnded(after))) return true;
  for (const { after } of changed.services.values())
    if (!after || factsIn(after.spec.labels).runOf !== undefined) return true;
  for (const { after } of changed.tasks.values())
    if (after && factsIn(view.service(after.serviceId)?.spec.labels).runOf !== undefined) return true;
  return false;
}

/** The last completed deployment stays, however many have failed since. */
function oldDeployments(view: StoreView, timer: Timer): Deployment[] {
  const all = view.list(DEPLOYMENTS).sort((a, b) => a.number - b.number);
  const stacks = new Set(all.length > 0 ? view.services().map(stackOf) : []);
  return [...Map.groupBy(all, ({ stack }) => stack)].flatMap(([stack, history]) => {
    if (!stacks.has(stack) && history.every(hasEnded) && isDue(timer, history.at(-1)!.endedAt + RESULT_MS))
      return history;
    const good = history.findLast(({ state }) => state === "completed");
    return history
      .filter(hasEnded)
      .slice(0, -HISTORY)
      .filter((each) => each !== good);
  });
}

function unusedValues(view: StoreView, timer: Timer) {
  const values = view.list(STACK_VALUES);
  if (values.length === 0) return [];
  const contents = view.list(DEPLOYMENTS).flatMap(({ content, before }) => [content, before]);
  const specs = view.services().flatMap(({ id, spec, previousSpec, rollbackTarget }) => {
    const unfinished = view.recordsOfService(id).filter((task) => !isFinished(task));
    return [
      spec.task,
      previousSpec?.task,
      rollbackTarget?.spec?.task,
      ...new Set(unfinished.map((task) => task.spec)),
    ];
  });
  const used = new Set([
    ...contents.flatMap((id) => [id, ...valuesOf(contentOf(view, id))]),
    ...specs.flatMap((spec) => sentParts(spec?.container)),
  ]);
  const isOlderThanHistory = (id: string, storedAt: Millis): boolean =>
    deploymentsOf(view, id.split("/")[0]).filter(({ meta }) => meta.createdAt > storedAt).length >= HISTORY;
  return values.filter(
    ({ id, meta }) =>
      !used.has(id) &&
      (isOlderThanHistory(id, meta.updatedAt) || isDue(timer, meta.updatedAt + UNUSED_VALUE_MS)),
  );
}

/** One-off tasks that have exited or were never scheduled. */
function abandonedRuns(view: StoreView, timer: Timer): string[] {
  return view.services().flatMap(({ id, spec, meta }) => {
    if (factsIn(spec.labels).runOf === undefined) return [];
    const tasks = view.recordsOfService(id);
    if (tasks.some((task) => isLive(task) && task.state >= TaskState.TASK_STATE_ASSIGNED)) return [];
    const times = tasks.map(({ updatedAt }) => updatedAt);
    return isDue(timer, maxOf(times, meta!.createdAt) + RESULT_MS) ? id : [];
  });
}
