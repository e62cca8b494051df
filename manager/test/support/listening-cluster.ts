import { TaskListeners, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { TaskRecord } from "../../src/state/store/mod.ts";
import { Cluster } from "../stacks/cluster.ts";

/** A cluster whose nodes report where tasks listen. */
export class ListeningCluster extends Cluster {
  /** By image. Tasks of other images are not observed, as on an older node. */
  readonly listens = new Map<string, Partial<TaskListeners>>();

  /** A task that its node calls running opens or closes ports. */
  listen(task: TaskRecord, listeners: Partial<TaskListeners>): void {
    const status = {
      ...task.toTask().status!,
      state: TaskState.TASK_STATE_RUNNING,
      err: "",
      errCode: undefined,
      timestamp: task.statusAt + 1,
      listeners: TaskListeners.fromPartial(listeners),
    };
    this.storeStatuses(task.nodeId, [{ taskId: task.id, status }]);
  }

  protected override listenersAtStart(task: TaskRecord): TaskListeners | undefined {
    const listeners = this.listens.get(task.spec.container.image);
    return listeners && TaskListeners.fromPartial(listeners);
  }
}
