import type { Millis } from "@creel/shared";
import type { Node, Service, Task } from "@creel/shared/gen/cluster/v1/objects.ts";
import { dataVolumes } from "../../state/locations/mod.ts";
import type { StoreView, TaskRecord } from "../../state/store/mod.ts";
import { Affinities } from "./affinity.ts";
import { type Explanation, explain, noSuitableNode } from "./explanation.ts";
import { findRejectingFilter } from "./filters.ts";
import { Ranking } from "./ranking.ts";
import { Replacements } from "./replacements.ts";
import { requirementsOf } from "./requirements.ts";
import { Usage } from "./usage.ts";
import { VolumePlacement } from "./volumes.ts";

const usages = new WeakMap<StoreView, Usage>();

/** The usage in this state of the store. Callers must leave it as it is. */
function usageOf(view: StoreView): Usage {
  return usages.getOrInsertComputed(view, () => {
    const usage = new Usage();
    usage.rebuild(view);
    return usage;
  });
}

/** Sorts running tasks of a service from the best placed to the worst. */
export function sortByPlacement(
  view: StoreView,
  service: Service,
  tasks: TaskRecord[],
  now: Millis,
): TaskRecord[] {
  const requirements = requirementsOf(view, {
    serviceId: service.id,
    spec: service.spec.task,
    ports: service.ports,
  });
  return new Ranking(usageOf(view), requirements, now, new Affinities(view).of(service.id)).sort(tasks);
}

/** Explains which nodes are suitable for a pending task, and why the others are not. It starts after the `awaited` tasks. */
export function explainTask(
  view: StoreView,
  task: Task,
  now: Millis,
  awaited: TaskRecord[] = [],
): Explanation {
  const usage = new Usage();
  usage.rebuild(view);
  const infos = usage.nodes().filter(({ node }) => task.nodeId === "" || node.id === task.nodeId);
  const requirements = requirementsOf(view, { ...task, spec: task.spec });
  const record = view.record(task.id);
  if (!record) return explain(requirements, infos, now);
  const located = { ...requirements, data: new VolumePlacement(view).nodesFor(record) };
  const replacements = new Replacements(view, usage, [record], undefined);
  return usage.holds.inOwnRoom(task.id, located, () =>
    replacements.inPlaceOf(record, awaited, located, (needs) => explain(needs, infos, now)),
  );
}

/** Why none of these nodes could run another task like this one; undefined if one of them could. */
export function whyNotOn(view: StoreView, task: TaskRecord, nodes: Node[]): string | undefined {
  const infos = nodes.flatMap(({ id }) => usageOf(view).node(id) ?? []);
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
