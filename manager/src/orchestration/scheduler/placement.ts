import type { Millis } from "@creel/shared";
import type { TaskAssignment } from "@creel/shared/gen/cluster/v1/actions.ts";
import type { Task } from "@creel/shared/gen/cluster/v1/objects.ts";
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
  /** One for each task for which a node was found. */
  assignments: TaskAssignment[];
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
  const assignments: TaskAssignment[] = [];
  const take = (info: NodeInfo) =>
    assignments.push(usage.reserve(info, requirements, taskIds[assignments.length]!));
  const serviceNodes = usage.nodesWithService(requirements.serviceId);
  const source = spreadOver(usage.pool(requirements), requirements, serviceNodes, now, take);
  while (assignments.length < taskIds.length) {
    if (!source.next()) return { assignments, err: noSuitableNode(requirements, usage.nodes()) };
  }
  return { assignments, err: "" };
}

/** Explains which nodes are suitable for a pending task, and why the others are not. */
export function explainTask(view: StoreView, task: Task, now: Millis): Explanation {
  const usage = new Usage();
  usage.rebuild(view);
  const infos = usage.nodes().filter(({ node }) => task.nodeId === "" || node.id === task.nodeId);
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
