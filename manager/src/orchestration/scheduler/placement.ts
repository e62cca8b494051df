import type { Millis } from "@creel/shared";
import type { Node, Task } from "@creel/shared/gen/cluster/v1/objects.ts";
import { dataVolumes } from "../../state/locations/mod.ts";
import type { StoreView, TaskRecord } from "../../state/store/mod.ts";
import { type Explanation, explain, noSuitableNode } from "./explanation.ts";
import { findRejectingFilter } from "./filters.ts";
import { requirementsOf } from "./requirements.ts";
import { Usage } from "./usage.ts";
import { VolumePlacement } from "./volumes.ts";

/** Explains which nodes are suitable for a pending task, and why the others are not. */
export function explainTask(view: StoreView, task: Task, now: Millis): Explanation {
  const usage = new Usage();
  usage.rebuild(view);
  const infos = usage.nodes().filter(({ node }) => task.nodeId === "" || node.id === task.nodeId);
  const requirements = requirementsOf(view, { ...task, spec: task.spec });
  const record = view.record(task.id);
  return explain({ ...requirements, data: record && new VolumePlacement(view).nodesFor(record) }, infos, now);
}

/** Why none of these nodes could run another task like this one; undefined if one of them could. */
export function whyNotOn(view: StoreView, task: TaskRecord, nodes: Node[]): string | undefined {
  const usage = new Usage();
  usage.rebuild(view);
  const infos = nodes.flatMap(({ id }) => usage.node(id) ?? []);
  const requirements = {
    ...requirementsOf(view, task.group),
    data: new VolumePlacement(view).nodesFor(task),
  };
  const isRejected = infos.every((info) => findRejectingFilter(requirements, info));
  return isRejected ? noSuitableNode(requirements, infos) : undefined;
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
