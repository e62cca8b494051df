import {
  type ChangeSet,
  isDown,
  isDrained,
  isLive,
  isReplicated,
  type StoreView,
  type TaskRecord,
} from "../../../state/store/mod.ts";
import { fitsSpec } from "../../scheduler/mod.ts";

/**
 * The replicas whose nodes no longer meet the constraints or platforms of their service, because a label, the role or the
 * platform of the node has changed. Only changed nodes and newly assigned tasks are examined.
 */
export class MisplacedTasks {
  readonly #ids = new Set<string>();

  /** Examines what has changed and returns the tasks that are still misplaced. */
  update(view: StoreView, changed: ChangeSet): TaskRecord[] {
    if (changed.full) {
      this.#ids.clear();
      for (const task of view.records()) this.#examine(view, task);
    } else {
      for (const [id, { before, after }] of changed.nodes) {
        if (!after || (before?.spec === after.spec && before?.description === after.description)) continue;
        for (const task of view.recordsOnNode(id)) this.#examine(view, task);
      }
      for (const { before, after } of changed.tasks.values())
        if (after && (before?.nodeId !== after.nodeId || before?.group !== after.group))
          this.#examine(view, after);
    }
    return [...this.#ids].flatMap((id) => {
      const task = view.record(id);
      if (task && isMisplaced(view, task)) return task;
      this.#ids.delete(id);
      return [];
    });
  }

  #examine(view: StoreView, task: TaskRecord): void {
    if (isMisplaced(view, task)) this.#ids.add(task.id);
  }
}

function isMisplaced(view: StoreView, task: TaskRecord): boolean {
  if (task.nodeId === "" || !isLive(task) || !task.spec.placement) return false;
  const service = view.service(task.serviceId);
  const node = view.node(task.nodeId);
  // Tasks of an earlier spec are replaced by the service's update.
  if (!service || !node || !isReplicated(service) || task.specVersion !== service.specVersion) return false;
  return !isDown(node) && !isDrained(node) && !fitsSpec(task.spec, node);
}
