import type { Millis } from "@creel/shared";
import type { GenericResource, Task } from "@creel/shared/gen/cluster/v1/objects.ts";
import { dataVolumes } from "../../state/locations/mod.ts";
import type { StoreView, TaskRecord } from "../../state/store/mod.ts";
import { type Explanation, explain, noSuitableNode } from "./explanation.ts";
import type { NodeInfo } from "./node-info.ts";
import { type Requirements, requirementsOf } from "./requirements.ts";
import { spreadOver } from "./spread.ts";
import { Usage } from "./usage.ts";
import { VolumePlacement } from "./volumes.ts";

/** The nodes selected for tasks with the same requirements. */
export interface Placement {
  /** The node and generic resources of each task for which a node was found. */
  placements: { nodeId: string; genericResources: GenericResource[] }[];
  /** Why no node was found for the other tasks; empty if all have one. */
  err: string;
}

/** Selects nodes for tasks with the same requirements, and reserves the resources in `usage`. */
export function placeTasks(
  usage: Usage,
  requirements: Requirements,
  taskIds: string[],
  now: Millis,
): Placement {
  const placements: Placement["placements"] = [];
  const take = (info: NodeInfo) => {
    const genericResources = usage.reserve(info, requirements, taskIds[placements.length]!);
    placements.push({ nodeId: info.node.id, genericResources });
  };
  const source = spreadOver(
    usage.pool(requirements),
    requirements,
    usage.nodesWithService(requirements.serviceId),
    now,
    take,
  );
  while (placements.length < taskIds.length) {
    if (!source.next()) return { placements, err: noSuitableNode(requirements, usage.nodes()) };
  }
  return { placements, err: "" };
}

/** Explains which nodes are suitable for a pending task, and why the others are not. */
export function explainTask(view: StoreView, task: Task, now: Millis): Explanation {
  const usage = new Usage();
  usage.rebuild(view);
  const assigned = task.nodeId === "" ? undefined : usage.node(task.nodeId);
  const infos = task.nodeId === "" ? usage.nodes() : assigned ? [assigned] : [];
  const requirements = requirementsOf(view, { ...task, spec: task.spec });
  const record = view.record(task.id);
  return explain({ ...requirements, data: record && new VolumePlacement(view).nodesFor(record) }, infos, now);
}

/** Whether the task's node still has its data, and no move or restore has locked its volumes. */
export function suitsData(view: StoreView, task: TaskRecord): boolean {
  return new VolumePlacement(view).nodesFor(task)?.ids.has(task.nodeId) ?? true;
}

/** Whether the task has data, and a move or restore is replacing it or has put it on another node. */
export function hasDataElsewhere(view: StoreView, task: TaskRecord): boolean {
  const hasData = dataVolumes(view, task).length > 0 || new VolumePlacement(view).hasNodePaths(task);
  return hasData && !suitsData(view, task);
}
