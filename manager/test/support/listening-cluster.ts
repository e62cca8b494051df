import { TaskListeners, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { TaskRecord } from "../../src/state/store/mod.ts";
import { Cluster } from "../stacks/cluster.ts";

/** A cluster whose nodes report where tasks listen. */
export class ListeningCluster extends Cluster {
  /** By image. Tasks of other images are not observed, as on an older node. */
  readonly listens = new Map<string, Partial<TaskListeners>>();

  /** A running task opens or closes ports. */
  listen(task: TaskRecord, listeners: Partial<TaskListeners>): void {
    const status = {
      ...task.toTask().status!,
      timestamp: task.statusAt + 1,
      listeners: TaskListeners.fromPartial(listeners),
    };
    this.apply({
      kind: { $case: "statusBatch", value: { nodeId: task.nodeId, updates: [{ taskId: task.id, status }] } },
    });
  }

  override settle(): void {
    for (const task of [...this.view.records()]) {
      const listeners = this.listens.get(task.spec.container.image);
      if (listeners && !task.listeners && task.state === TaskState.TASK_STATE_RUNNING)
        this.listen(task, listeners);
    }
    super.settle();
  }
}
