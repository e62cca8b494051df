// An update that lowers a reservation frees the difference only when it can no longer be rolled back. Otherwise a waiting task would
// take it, and a database whose new version fails would stay down.
import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { changingStackOf } from "../../state/feature-state/planned-services.ts";
import {
  isFinished,
  isLive,
  isUpdating,
  occupiesNode,
  type StoreView,
  slotOf,
  type TaskRecord,
} from "../../state/store/mod.ts";
import type { HeldRoom } from "./held-room.ts";
import { countOf, reservationOf } from "./requirements.ts";

const FIELDS = { cpu: "nanoCpus", memory: "memoryBytes" } as const;

/** What the service's slots had on their nodes before the update, beyond what their tasks and `gaps` take there now. */
export function rollbackRoomsOf(view: StoreView, service: Service, gaps: HeldRoom[]): HeldRoom[] {
  // A rollback has made the previous spec the current one. It may count as completed before its task has a node.
  const isRollingBack = service.updateStatus?.state.startsWith("rollback_");
  const restored = (isRollingBack ? service.spec : service.previousSpec)?.task.reservations;
  const isLowered = Object.values(FIELDS).some(
    (field) => (restored?.[field] ?? 0) > (service.spec.task.reservations?.[field] ?? 0),
  );
  const mayRollBack = isLowered && (isUpdating(service) || changingStackOf(view, service));
  if (!restored || !(isRollingBack || mayRollBack)) return [];
  const isSmaller = ({ spec }: TaskRecord): boolean =>
    Object.values(FIELDS).some((field) => (spec.reservations?.[field] ?? 0) < restored[field]);
  const all = view.recordsOfService(service.id);
  if (!all.some(isSmaller)) return [];
  const placeOf = (task: TaskRecord): string => `${slotOf(service, task)} ${task.nodeId}`;
  const gapsByPlace = new Map(gaps.map((gap) => [placeOf(gap.last), gap]));
  const liveBySlot = Map.groupBy(all.filter(isLive), (task) => slotOf(service, task));
  return [...Map.groupBy(all, placeOf)].flatMap(([place, tasks]): HeldRoom | [] => {
    const [gap, ended, placed] = [
      gapsByPlace.get(place),
      tasks.filter(isFinished),
      tasks.filter(occupiesNode),
    ];
    const [last] = ended;
    if (!last) return [];
    const live = liveBySlot.get(slotOf(service, last)) ?? [];
    const mayReturn =
      live.length > 0
        ? live.some(({ nodeId }) => nodeId === "" || nodeId === last.nodeId)
        : gap || isUpdating(service);
    if (!mayReturn) return [];
    const taken = [...(gap?.amounts ?? []), ...placed.flatMap(({ group }) => reservationOf(group).amounts)];
    const amounts = Object.entries(FIELDS).flatMap(([resource, field]) => {
      const had = ended.reduce((most, { spec }) => Math.max(most, spec.reservations?.[field] ?? 0), 0);
      const count = Math.min(restored[field], had) - countOf(taken, resource);
      return count > 0 ? { resource, count, generic: false } : [];
    });
    return amounts.length > 0
      ? { last, successor: undefined, amounts, devices: [], hostPorts: [], generic: [] }
      : [];
  });
}
