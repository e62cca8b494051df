// Managers that return from a disk snapshot have forgotten the moves, promotions, restores and deployments since then.
import type { Node, VolumeCopy, VolumeUse } from "@creel/shared/gen/cluster/v1/objects.ts";
import { KEPT_COPIES } from "@creel/shared/kinds/standby";
import { hostnameOf } from "@creel/shared/node-name";
import { hasLeft, occupiesNode, type StoreView } from "../store/mod.ts";
import { createdOn, UNKNOWN } from "./copies.ts";
import { keptCopyId } from "./kept-copies.ts";
import { Locations } from "./locations.ts";
import { involvesVolume, isActive, operationsIn, replacesData } from "./operations.ts";

type Instance = Pick<VolumeCopy, "nodeId" | "createdAt">;

/** The nodes that have a later volume of this name than its only recorded one, without a known cause. The latest comes first. */
export function nodesWithLaterVolume(view: StoreView, name: string, { nodeId, createdAt }: Instance): Node[] {
  if (createdAt <= UNKNOWN || Locations.of(view).copiesOf(name).length !== 1) return [];
  const timeOn = (node: Node): number => createdOn(node, name) ?? 0;
  const isExplained = (node: Node): boolean => {
    const kept = view.of(KEPT_COPIES).get(keptCopyId(node.id, name));
    if (kept && (kept.reason !== "later" || kept.isAccepted)) return true;
    return operationsIn(view).some((operation) => {
      const { fromNodeId, toNodeId, phaseSince, volumes } = operation;
      const volume = replacesData(operation) && volumes.find((each) => each.name === name);
      if (!volume) return false;
      const hasLeftIt =
        fromNodeId === node.id && volume.toCreatedAt !== 0 && timeOn(node) * 1000 < phaseSince;
      return hasLeftIt || (toNodeId === node.id && volume.toCreatedAt === timeOn(node));
    });
  };
  return view
    .nodes()
    .filter((node) => node.id !== nodeId && timeOn(node) > createdAt && !hasLeft(node) && !isExplained(node))
    .sort((a, b) => timeOn(b) - timeOn(a));
}

/**
 * The node's volumes whose last use no record and no operation explains. A volume's record outlives its services, so the managers
 * have lost that part of their state.
 */
export function forgottenVolumesOn(view: StoreView, node: Node): string[] {
  const isRecorded = (name: string, { serviceId, since }: VolumeUse): boolean => {
    const copy = Locations.of(view)
      .copiesOf(name)
      .find(({ nodeId }) => nodeId === node.id);
    if (!copy) return false;
    // a later write of the record may have dropped that user
    const writtenAt = view.volume(name)?.meta?.updatedAt ?? Infinity;
    return (
      view.service(serviceId) !== undefined ||
      Object.values(copy.users).includes(serviceId) ||
      writtenAt > since
    );
  };
  const isOfOperation = (name: string): boolean =>
    operationsIn(view).some(
      (each) =>
        replacesData(each) &&
        involvesVolume(each, name) &&
        each.fromNodeId === node.id &&
        (isActive(each) || (createdOn(node, name) ?? 0) * 1000 < each.phaseSince),
    );
  return Object.entries(node.description?.volumeFacts?.used ?? {}).flatMap(([name, use]) =>
    isRecorded(name, use) || isOfOperation(name) ? [] : name,
  );
}

/** Advice if another node has a later volume of this name; otherwise empty. */
export function forgottenMoveAdvice(view: StoreView, name: string, instance: Instance): string {
  const [latest] = nodesWithLaterVolume(view, name, instance);
  if (!latest) return "";
  const host = hostnameOf(latest);
  const first = Locations.of(view).tasksOf(name).some(occupiesNode) ? "scale its services to 0 and " : "";
  return `${host} has a later volume of this name; if the data had moved there, ${first}use it: creel volume adopt ${name} ${host}`;
}
