import { versionOf } from "../../../state/feature-state/mod.ts";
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
 * platform of the node has changed. Only the `previous` result, changed nodes and newly assigned tasks are examined.
 */
export function misplacedTasks(view: StoreView, changed: ChangeSet, previous: TaskRecord[]): TaskRecord[] {
  if (changed.full) return [...view.records()].filter((task) => isMisplaced(view, task));
  const ids = new Set(previous.map(({ id }) => id));
  for (const [id, { before, after }] of changed.nodes) {
    if (!after || (before?.spec === after.spec && before?.description === after.description)) continue;
    for (const task of view.recordsOnNode(id)) ids.add(task.id);
  }
  for (const [id, { before, after }] of changed.tasks) {
    const isNewlyPlaced = before?.nodeId !== after?.nodeId || before?.group !== after?.group;
    if (isNewlyPlaced && after?.spec.placement) ids.add(id);
  }
  return [...ids].flatMap((id) => view.record(id) ?? []).filter((task) => isMisplaced(view, task));
}

function isMisplaced(view: StoreView, task: TaskRecord): boolean {
  if (task.nodeId === "" || !isLive(task) || !task.spec.placement) return false;
  const service = versionOf(view, task);
  const node = view.node(task.nodeId);
  // Tasks of an earlier spec are replaced by the service's update.
  if (!service || !node || !isReplicated(service) || task.specVersion !== service.specVersion) return false;
  return !isDown(node) && !isDrained(node) && !fitsSpec(task.spec, node);
}
