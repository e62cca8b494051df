import type { Millis } from "@creel/shared";
import { acceptsTraffic, type TaskRecord, writesData } from "../../../state/store/mod.ts";
import type { UpdateSettings } from "../update-settings.ts";
import { busyUntil, type SlotState } from "./slot-state.ts";

const needsDraining = (task: TaskRecord): boolean =>
  acceptsTraffic(task) && task.taskNetworks.length > 0 && !writesData(task);

/**
 * The `waiting` slots of a stop-first update whose new tasks are prepared while the current batch drains. Their old tasks keep
 * serving until a slot of that batch is done. This begins once a new task has served, since most bad versions fail before.
 */
export function slotsToPrepare(
  slots: SlotState[],
  waiting: SlotState[],
  { parallelism, delay, startFirst, reusesContainers }: UpdateSettings,
  busy: number,
  now: Millis,
): SlotState[] {
  if (startFirst || reusesContainers || delay > 0 || waiting.length === 0) return [];
  if (!slots.some((slot) => slot.isReplaced) || slots.some((slot) => slot.ended)) return [];
  const draining = slots.filter((slot) => slot.old.length === 0 && busyUntil(slot, 0) > now).length;
  const prepared = Math.max(0, busy - parallelism);
  const room = Math.max(0, Math.min(parallelism, draining) - prepared);
  return waiting.slice(0, room).filter(({ old }) => old.every(needsDraining));
}
