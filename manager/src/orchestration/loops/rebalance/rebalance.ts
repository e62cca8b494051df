import { append, type Millis } from "@creel/shared";
import type { Action, NewTask } from "@creel/shared/gen/cluster/v1/actions.ts";
import { CauseKind, type Move, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import {
  hasMembers,
  isLive,
  isUpdating,
  isWanted,
  type StoreView,
  type TaskRecord,
} from "../../../state/store/mod.ts";
import { createTasks, newCause, setDesiredState } from "../actions.ts";
import { type Handover, handoverOf, replacementState } from "../handover.ts";
import type { Loop, LoopContext } from "../loop.ts";
import { updateSettings } from "../updater/settings.ts";

/**
 * Moves the tasks selected by a rebalance like a drain does, with the parallelism of the service's updates. If a
 * replacement does not start, the task stays where it is.
 */
export const rebalance: Loop = (view, _, context) => {
  const current = view.cluster().rebalance;
  if (!current) return { actions: [] };
  const round = new RebalanceRound(view, context);
  const remaining = current.moves.filter((move) => round.advance(move));
  const actions = round.actions();
  if (remaining.length < current.moves.length) {
    const rest = remaining.length > 0 ? { ...current, moves: remaining } : undefined;
    actions.push({ kind: { $case: "setRebalance", value: { rebalance: rest } } });
  }
  return round.wakeAt === undefined ? { actions } : { actions, wakeAt: round.wakeAt };
};

class RebalanceRound {
  wakeAt: Millis | undefined;
  private readonly view: StoreView;
  private readonly context: LoopContext;
  private readonly created: Action[] = [];
  private readonly stop: string[] = [];
  private readonly cancelled: string[] = [];
  /** Number of moves in progress, by service. */
  private readonly inProgress = new Map<string, number>();
  private readonly waiting: TaskRecord[] = [];

  constructor(view: StoreView, context: LoopContext) {
    this.view = view;
    this.context = context;
  }

  /** Advances a move; false once it is finished or cancelled. */
  advance({ taskId }: Move): boolean {
    const task = this.view.record(taskId);
    const startedAt = this.view.cluster().rebalance?.startedAt;
    const handover = task && handoverOf(this.view, task, this.context.now, startedAt);
    if (!task || !handover) return false;
    if (!isLive(task)) return this.isReplacementStarting(task, handover);
    // the scheduler has found no better node after all
    const wanted = handover.replacements.filter(isWanted);
    if (wanted.some(({ nodeId }) => nodeId === task.nodeId)) return this.cancel(wanted);
    // it has become a member since the move was planned
    if (hasMembers(this.view.service(task.serviceId))) return this.cancel(wanted);
    switch (handover.state) {
      case "none":
        this.waiting.push(task);
        return true;
      case "starting":
        this.countMove(task, handover.until);
        return true;
      case "ready":
        this.stop.push(task.id);
        this.countMove(task, handover.until);
        return true;
      case "failed":
        return this.cancel(wanted);
    }
  }

  actions(): Action[] {
    for (const task of this.waiting) this.start(task);
    const cause = newCause(CauseKind.CAUSE_REBALANCE);
    const surplus = newCause(CauseKind.CAUSE_SURPLUS);
    return [
      ...this.created,
      ...setDesiredState(this.stop, TaskState.TASK_STATE_SHUTDOWN, cause),
      ...setDesiredState(this.cancelled, TaskState.TASK_STATE_SHUTDOWN, surplus),
    ];
  }

  /** Whether the old task has stopped but its replacement does not run yet. */
  private isReplacementStarting(task: TaskRecord, { replacements, until }: Handover): boolean {
    const replacement = replacements.findLast(isWanted);
    if (!replacement || replacement.state >= TaskState.TASK_STATE_RUNNING || this.context.now >= until)
      return false;
    this.countMove(task, until);
    return true;
  }

  /**
   * Stops the replacements of a failed move. Returns false once none is left: the restart loop may have created another
   * one in the same round.
   */
  private cancel(wanted: TaskRecord[]): boolean {
    for (const { id } of wanted) this.cancelled.push(id);
    return wanted.length > 0;
  }

  private countMove({ serviceId }: TaskRecord, until: Millis) {
    this.inProgress.set(serviceId, (this.inProgress.get(serviceId) ?? 0) + 1);
    this.wakeAt = Math.min(this.wakeAt ?? until, until);
  }

  private start(task: TaskRecord) {
    const service = this.view.service(task.serviceId)!;
    const inProgress = this.inProgress.get(service.id) ?? 0;
    if (inProgress >= updateSettings(service).parallelism || isUpdating(service)) return;
    this.inProgress.set(service.id, inProgress + 1);
    const replacement: NewTask = {
      id: this.context.newId(),
      slot: task.slot,
      nodeId: "",
      desiredState: replacementState(service),
    };
    const cause = newCause(CauseKind.CAUSE_REBALANCE, { subject: task.nodeId });
    append(this.created, createTasks(service.id, [replacement], cause));
  }
}
