// Limits that have no effect, because a node's kernel lacks their cgroup controller. Such a task runs all the same.
import type { Node, Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { unenforcedLimits } from "@creel/shared/limits";
import { hostnameOf } from "@creel/shared/node-name";
import {
  acceptsTasks,
  isLive,
  isPerNode,
  occupiesNode,
  perView,
  type StoreView,
} from "../../state/store/mod.ts";
import { fitsSpec } from "./filters.ts";

const MAX_NODES_NAMED = 3;

/** By service id: a text for each kind of limit that the nodes of its tasks do not enforce. */
export const unenforcedInTasks = perView((view): Map<string, string[]> => {
  const found = view
    .nodes()
    .filter(({ description }) => description?.resources?.limits?.unenforced.length)
    .flatMap((node) =>
      view
        .recordsOnNode(node.id)
        .filter((task) => isLive(task) && occupiesNode(task))
        .flatMap((task) =>
          unenforcedLimits(task.spec, node.description).map((limit) => ({ task, limit, node })),
        ),
    );
  return new Map(
    [...Map.groupBy(found, ({ task }) => task.serviceId)].map(([id, all]) => [
      id,
      textsOf(all[0]!.task.group.serviceName, all),
    ]),
  );
});

/** The same for a spec that has no tasks yet, if they cannot avoid such nodes. */
export function unenforcedInSpec(view: StoreView, service: Service): string[] {
  const { name, task } = service.spec;
  const byNode = view
    .nodes()
    .filter((node) => acceptsTasks(node) && fitsSpec(task, node))
    .map((node) => unenforcedLimits(task, node.description).map((limit) => ({ limit, node })));
  return isPerNode(service) || byNode.every(({ length }) => length > 0) ? textsOf(name, byNode.flat()) : [];
}

function textsOf(serviceName: string, found: { limit: string; node: Node }[]): string[] {
  return [...Map.groupBy(found, ({ limit }) => limit)].map(([limit, all]) => {
    const names = [...new Set(all.map(({ node }) => hostnameOf(node)))].sort();
    const more = names.length > MAX_NODES_NAMED ? ` and ${names.length - MAX_NODES_NAMED} more` : "";
    return `service ${serviceName} runs without its ${limit} on ${names.slice(0, MAX_NODES_NAMED).join(", ")}${more}, whose kernel lacks the cgroup controller: run creel doctor there`;
  });
}
