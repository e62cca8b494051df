import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import { CauseKind, type Service, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { mainVersion, readyTasks } from "../../../state/feature-state/mod.ts";
import { isWanted, type StoreView, type TaskRecord } from "../../../state/store/mod.ts";
import { createTasks, newCause, stopTasks } from "../actions.ts";
import { fillSlots } from "../fill-slots.ts";
import type { LoopContext } from "../loop.ts";
import { hasExitedForGood } from "../restart-policy.ts";
import { slotsOf } from "../slots.ts";

/**
 * Keeps a new task in `replicas` slots, and an old one beside each of those. The loop for replicated services fills and removes
 * whole slots.
 */
export function keepCanary(
  view: StoreView,
  service: Service,
  replicas: number,
  context: LoopContext,
): Action[] {
  const main = mainVersion(view, service);
  const isNew = ({ specVersion }: TaskRecord): boolean => specVersion === service.specVersion;
  const isFilled = (version: Service, tasks: TaskRecord[]): boolean =>
    tasks.some(isWanted) || hasExitedForGood(version, tasks, context.now);
  const slots = [...slotsOf(view, service)]
    .map(([key, tasks]) => ({
      slot: Number(key),
      fresh: tasks.filter(isNew),
      old: tasks.filter((t) => !isNew(t)),
    }))
    .filter(({ fresh, old }) => fresh.some(isWanted) || old.some(isWanted))
    .sort((a, b) => a.slot - b.slot);
  const { taken = [], free = [] } = Object.groupBy(slots, ({ fresh }) =>
    isFilled(service, fresh) ? "taken" : "free",
  );
  const added = free.slice(0, Math.max(0, replicas - taken.length)).map(({ slot }) => ({
    id: context.newId(),
    slot,
    nodeId: "",
    desiredState: TaskState.TASK_STATE_RUNNING,
  }));
  const serving = new Set(readyTasks(view, service).fresh.map(({ slot }) => slot));
  const surplus = taken
    .toSorted((a, b) => Number(serving.has(b.slot)) - Number(serving.has(a.slot)))
    .slice(replicas)
    .flatMap(({ fresh }) => fresh.filter(isWanted));
  const lost = new Map(slots.filter(({ old }) => !isFilled(main, old)).map(({ slot, old }) => [slot, old]));
  return [
    ...fillSlots(main, [...lost.keys()], (slot) => lost.get(slot), context),
    ...createTasks(service.id, added, newCause(CauseKind.CAUSE_UPDATE)),
    ...stopTasks(surplus, newCause(CauseKind.CAUSE_SURPLUS)),
  ];
}
