import { append, type Millis, minOf } from "@creel/shared";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import { CauseKind, type Move, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { hasMembers } from "../../../state/serving/members.ts";
import { isLive, isUpdating, isWanted, type StoreView, type TaskRecord } from "../../../state/store/mod.ts";
import { newCause, stopTasks } from "../actions.ts";
import { handoverOf, startHandover } from "../handover.ts";
import type { Loop } from "../loop.ts";
import { updateSettings } from "../update-settings.ts";

/**
 * Moves the tasks selected by a rebalance like a drain does, with the parallelism of the service's updates. If a
 * replacement does not start, the task stays where it is.
 */
export const rebalance: Loop = (view, _, { now, newId }) => {
  const current = view.cluster().rebalance;
  if (!current) return { actions: [] };
  const moves = current.moves.flatMap((move) => progressOf(view, move, now, current.startedAt) ?? []);
  const { waiting = [], starting = [], ready = [], cancelled = [] } = Object.groupBy(moves, (it) => it.state);
  const active = [...starting, ...ready];
  const activeByService: Map<string, MoveProgress[]> = Map.groupBy(active, ({ task }) => task.serviceId);
  const actions: Action[] = [];
  for (const move of waiting) {
    const service = view.service(move.task.serviceId)!;
    const concurrent = activeByService.getOrInsert(service.id, []);
    if (concurrent.length >= updateSettings(service).parallelism || isUpdating(service)) continue;
    concurrent.push(move);
    const cause = newCause(CauseKind.CAUSE_REBALANCE, { subject: move.task.nodeId });
    append(actions, startHandover(service, move.task, newId(), cause));
  }
  const replaced = ready.map(({ task }) => task);
  const surplus = cancelled.flatMap(({ replacements }) => replacements);
  append(actions, stopTasks(replaced, newCause(CauseKind.CAUSE_REBALANCE)));
  append(actions, stopTasks(surplus, newCause(CauseKind.CAUSE_SURPLUS)));
  const remaining = moves.map(({ move }) => move);
  if (remaining.length < current.moves.length) {
    const rest = remaining.length > 0 ? { ...current, moves: remaining } : undefined;
    actions.push({ kind: { $case: "setRebalance", value: { rebalance: rest } } });
  }
  return { actions, wakeAt: minOf(active.map(({ until }) => until)) };
};

interface MoveProgress {
  move: Move;
  task: TaskRecord;
  state: "waiting" | "starting" | "ready" | "cancelled";
  /** Only those that are wanted. */
  replacements: TaskRecord[];
  until: Millis;
}

/** Returns undefined once the move is over. */
function progressOf(view: StoreView, move: Move, now: Millis, startedAt: Millis): MoveProgress | undefined {
  const task = view.record(move.taskId);
  const handover = task && handoverOf(view, task, now, startedAt);
  if (!task || !handover) return undefined;
  const { state, until } = handover;
  const replacements = handover.replacements.filter(isWanted);
  const progress = { move, task, replacements, until };
  if (!isLive(task)) {
    const last = replacements.at(-1);
    const isStarting = last && last.state < TaskState.TASK_STATE_RUNNING && now < until;
    return isStarting ? { ...progress, state: "starting" } : undefined;
  }
  const foundNoBetterNode = replacements.some(({ nodeId }) => nodeId === task.nodeId);
  const hasBecomeMember = hasMembers(view.service(task.serviceId));
  // A cancelled move lasts until no replacement is left: the restart loop may create another one in the same round.
  if (state === "failed" || foundNoBetterNode || hasBecomeMember)
    return replacements.length > 0 ? { ...progress, state: "cancelled" } : undefined;
  return { ...progress, state: state === "none" ? "waiting" : state };
}
