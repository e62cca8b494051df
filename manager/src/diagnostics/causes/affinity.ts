import type { WhyCause } from "@creel/shared";
import type { Node, Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { type Affinity, policyOf } from "@creel/shared/policy";
import { namedService, whyNotOn } from "../../orchestration/scheduler/mod.ts";
import { isWanted, occupiesNode, type StoreView, type TaskRecord } from "../../state/store/mod.ts";
import { newCause, nodeName, taskName } from "./format.ts";

const TASKS_NAMED = 3;

/** For each affinity of the service, whether its tasks meet it, and why not. */
export function affinityCauses(view: StoreView, service: Service): WhyCause[] {
  const tasks = placedTasks(view, service);
  if (tasks.length === 0) return [];
  return policyOf(service.spec).affinities.map((affinity) => {
    const preference = `prefers to run ${affinity.kind === "near" ? "near" : "away from"} ${affinity.name}`;
    const { text, unmet = [] } = outcome(view, service, affinity, tasks);
    const names = unmet.slice(0, TASKS_NAMED).map((task) => taskName(view, task));
    return newCause("affinity", 0, `${preference}${text}`, { tasks: names, count: unmet.length || 1 });
  });
}

function outcome(
  view: StoreView,
  service: Service,
  affinity: Affinity,
  tasks: TaskRecord[],
): { text: string; unmet?: TaskRecord[] } {
  const other = namedService(view, service, affinity);
  if (!other) return { text: ", but its stack has no other service of that name" };
  const occupied = new Set(placedTasks(view, other).map(({ nodeId }) => nodeId));
  if (occupied.size === 0) return { text: ", which has no task on any node" };
  const suits = (nodeId: string): boolean => occupied.has(nodeId) === (affinity.kind === "near");
  const unmet = tasks.filter(({ nodeId }) => !suits(nodeId));
  const [first] = unmet;
  if (!first) return { text: ", and all of its tasks do" };
  const preferred = view.nodes().filter(({ id }) => suits(id));
  const reason =
    preferred.length === 0 ? `every node runs ${affinity.name}` : rejection(view, service, first, preferred);
  return { text: `, but runs on ${nodeName(view, first.nodeId)}: ${reason}`, unmet };
}

function rejection(view: StoreView, { spec }: Service, task: TaskRecord, preferred: Node[]): string {
  const rejected = whyNotOn(view, task, preferred);
  if (rejected) return `among the preferred nodes, there is ${rejected}`;
  if (spec.task.placement?.spread.length) return "its spread preferences come first";
  return `running tasks are not moved; \`creel service update --force ${spec.name}\` places them again`;
}

const placedTasks = (view: StoreView, { id }: Service): TaskRecord[] =>
  view.recordsOfService(id).filter((task) => isWanted(task) && occupiesNode(task));
