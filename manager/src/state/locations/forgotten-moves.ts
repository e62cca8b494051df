// Managers that return from a disk snapshot have forgotten the moves, promotions and restores since then.
import type { Node, VolumeCopy } from "@creel/shared/gen/cluster/v1/objects.ts";
import { KEPT_COPIES } from "@creel/shared/kinds/standby";
import { hostnameOf } from "@creel/shared/node-name";
import { hasLeft, occupiesNode, type StoreView } from "../store/mod.ts";
import { createdOn, UNKNOWN } from "./copies.ts";
import { Locations } from "./locations.ts";
import { operationsIn } from "./operations.ts";

/** Advice if another node has a later volume of this name that no record explains; otherwise empty. */
export function forgottenMoveAdvice(
  view: StoreView,
  name: string,
  { nodeId, createdAt }: Pick<VolumeCopy, "nodeId" | "createdAt">,
): string {
  if (createdAt <= UNKNOWN || Locations.of(view).copiesOf(name).length !== 1) return "";
  const isExplained = (node: Node): boolean =>
    node.id === nodeId ||
    view.list(KEPT_COPIES).some((kept) => kept.name === name && kept.nodeId === node.id) ||
    operationsIn(view).some(
      ({ toNodeId, volumes }) =>
        toNodeId === node.id &&
        volumes.some((each) => each.name === name && each.toCreatedAt === createdOn(node, name)),
    );
  const [latest] = view
    .nodes()
    .filter((node) => (createdOn(node, name) ?? 0) > createdAt && !hasLeft(node) && !isExplained(node))
    .sort((a, b) => (createdOn(b, name) ?? 0) - (createdOn(a, name) ?? 0));
  if (!latest) return "";
  const host = hostnameOf(latest);
  const first = Locations.of(view).tasksOf(name).some(occupiesNode) ? "scale its services to 0 and " : "";
  return `${host} has a later volume of this name; if the data had moved there, ${first}use it: creel volume adopt ${name} ${host}`;
}
