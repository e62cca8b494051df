import { TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import {
  type ChangeSet,
  isWanted,
  type StoreView,
  type TaskGroup,
  type TaskRecord,
} from "../../state/store/mod.ts";

/** Tasks of one group that wait for a node, by id, oldest first. */
export type PendingTasks = Map<string, TaskRecord>;

/** All tasks that wait for a node, updated with each change of the store. */
export class Pending {
  private readonly groups = new Map<TaskGroup, PendingTasks>();
  private readonly due = new Set<TaskGroup>();

  sync(changed: ChangeSet): void {
    for (const [id, { before, after }] of changed.tasks) {
      if (before && isPending(before)) this.remove(before.group, id);
      if (after && isPending(after)) this.add(after);
    }
  }

  /** Schedules groups again, by default all, as resources may have become available. */
  retry(which: (group: TaskGroup) => boolean = () => true): void {
    for (const group of this.groups.keys()) if (which(group)) this.due.add(group);
  }

  /** Removes and returns the groups to schedule. `sort` gets the oldest task of each. */
  *take(sort: (firsts: TaskRecord[]) => TaskRecord[]): Generator<[TaskGroup, PendingTasks]> {
    const firsts = [...this.due].map((group) => oldest(this.groups.get(group)!));
    for (const { group } of firsts.length > 1 ? sort(firsts) : firsts) {
      this.due.delete(group);
      yield [group, this.groups.get(group)!];
    }
  }

  /** Schedules the group again in the next round, as it was not completed. */
  putBack(group: TaskGroup): void {
    this.due.add(group);
  }

  get done(): boolean {
    return this.due.size === 0;
  }

  rebuild(view: StoreView): void {
    this.groups.clear();
    this.due.clear();
    const pending = view.recordsInState(TaskState.TASK_STATE_PENDING).filter(isWanted);
    pending.sort((a, b) => a.createdAt - b.createdAt || a.slot - b.slot || (a.id < b.id ? -1 : 1));
    for (const task of pending) this.add(task);
    this.retry();
  }

  private add(task: TaskRecord) {
    this.groups.getOrInsertComputed(task.group, () => new Map()).set(task.id, task);
    if (task.err === "") this.due.add(task.group);
  }

  private remove(group: TaskGroup, id: string) {
    const tasks = this.groups.get(group);
    if (!tasks?.delete(id) || tasks.size > 0) return;
    this.groups.delete(group);
    this.due.delete(group);
  }
}

function isPending(task: TaskRecord): boolean {
  return task.state === TaskState.TASK_STATE_PENDING && isWanted(task);
}

/** The task of a group that has waited longest. */
export function oldest(tasks: PendingTasks): TaskRecord {
  return tasks.values().next().value!;
}
