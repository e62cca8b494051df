import { type Millis, maxOf } from "@creel/shared";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import { TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Deployment } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { write } from "@creel/shared/kind";
import {
  contentOf,
  DEPLOYMENTS,
  deploymentsOf,
  hasEnded,
  STACK_VALUES,
} from "@creel/shared/kinds/deployment";
import { factsIn } from "@creel/shared/service-facts";
import { sentParts } from "@creel/shared/stack";
import type { Loop } from "../../loops/mod.ts";
import { type ChangeSet, changesOf, isFinished, isLive, type StoreView, stackOf } from "../../store/mod.ts";
import { valuesOf } from "../changes.ts";

const HISTORY = 10;
/** How long a value waits for the deployment that uses it. */
const UNUSED_VALUE_MS = 10 * 60_000;
/** How long a client has to read the result of a deployment that has left no service, or of a one-off task. */
const RESULT_MS = 60_000;

/** Whether it is time; otherwise it notes when it will be. */
type IsDue = (time: Millis) => boolean;

/** Removes old deployments, the history of stacks that are gone, unused values, and one-off tasks that their clients have left. */
export function cleanup(): Loop {
  let wakeAt = Number.POSITIVE_INFINITY;
  return (view, changed, { now }) => {
    const actions: Action[] = [];
    if (wakeAt <= now || concerns(view, changed)) {
      wakeAt = Number.POSITIVE_INFINITY;
      const isDue: IsDue = (time) => {
        if (time > now) wakeAt = Math.min(wakeAt, time);
        return time <= now;
      };
      const writes = [
        ...oldDeployments(view, isDue).map(({ id }) => DEPLOYMENTS.remove(id)),
        ...unusedValues(view, isDue).map(({ id, meta }) => STACK_VALUES.remove(id, meta.version)),
      ];
      if (writes.length > 0) actions.push(write(writes));
      for (const id of abandonedRuns(view, isDue))
        actions.push({ kind: { $case: "removeService", value: id } });
    }
    return Number.isFinite(wakeAt) ? { actions, wakeAt } : { actions };
  };
}

function concerns(view: StoreView, changed: ChangeSet): boolean {
  if (changed.full || changesOf(STACK_VALUES, changed).length > 0) return true;
  if (changesOf(DEPLOYMENTS, changed).some(({ after }) => !after || hasEnded(after))) return true;
  for (const { after } of changed.services.values())
    if (!after || factsIn(after.spec.labels).runOf !== undefined) return true;
  for (const { after } of changed.tasks.values())
    if (after && factsIn(view.service(after.serviceId)?.spec.labels).runOf !== undefined) return true;
  return false;
}

/** The last completed deployment stays, however many have failed since. */
function oldDeployments(view: StoreView, isDue: IsDue): Deployment[] {
  const all = view
    .of(DEPLOYMENTS)
    .list()
    .sort((a, b) => a.number - b.number);
  const stacks = new Set(all.length > 0 ? view.services().map(stackOf) : []);
  return [...Map.groupBy(all, ({ stack }) => stack)].flatMap(([stack, history]) => {
    if (!stacks.has(stack) && history.every(hasEnded) && isDue(history.at(-1)!.endedAt + RESULT_MS))
      return history;
    const good = history.findLast(({ state }) => state === "completed");
    return history
      .filter(hasEnded)
      .slice(0, -HISTORY)
      .filter((each) => each !== good);
  });
}

function unusedValues(view: StoreView, isDue: IsDue) {
  const values = view.of(STACK_VALUES).list();
  if (values.length === 0) return [];
  const contents = view
    .of(DEPLOYMENTS)
    .list()
    .flatMap(({ content, before }) => [content, before]);
  const specs = view.services().flatMap(({ id, spec, previousSpec }) => [
    spec?.task,
    previousSpec?.task,
    ...new Set(
      view
        .recordsOfService(id)
        .filter((task) => !isFinished(task))
        .map((task) => task.spec),
    ),
  ]);
  const used = new Set([
    ...contents.flatMap((id) => [id, ...valuesOf(contentOf(view, id))]),
    ...specs.flatMap((spec) => sentParts(spec?.container)),
  ]);
  const isOlderThanHistory = (id: string, storedAt: Millis): boolean =>
    deploymentsOf(view, id.split("/")[0]).filter(({ meta }) => meta.createdAt > storedAt).length >= HISTORY;
  return values.filter(
    ({ id, meta }) =>
      !used.has(id) && (isOlderThanHistory(id, meta.updatedAt) || isDue(meta.updatedAt + UNUSED_VALUE_MS)),
  );
}

/** One-off tasks that have ended, or have found no node. */
function abandonedRuns(view: StoreView, isDue: IsDue): string[] {
  return view.services().flatMap(({ id, spec, meta }) => {
    if (factsIn(spec.labels).runOf === undefined) return [];
    const tasks = view.recordsOfService(id);
    if (tasks.some((task) => isLive(task) && task.state >= TaskState.TASK_STATE_ASSIGNED)) return [];
    return isDue(
      maxOf(
        tasks.map(({ updatedAt }) => updatedAt),
        meta!.createdAt,
      ) + RESULT_MS,
    )
      ? id
      : [];
  });
}
