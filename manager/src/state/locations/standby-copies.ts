import type { StandbyCopy } from "@creel/shared/gen/cluster/v1/standby.ts";
import { STANDBY_COPIES } from "@creel/shared/kinds/standby";
import type { StoreView } from "../store/mod.ts";

/** The source of a standby copy: a volume or host directory on one node. */
export interface Original {
  name: string;
  nodeId: string;
  createdAt: number;
}

/** Whether the standby copy was made from this volume instance, rather than another with the same name. */
export function isCopyOf(
  { sourceNodeId, sources }: StandbyCopy,
  { name, nodeId, createdAt }: Original,
): boolean {
  return (
    sourceNodeId === nodeId && sources.some((each) => each.name === name && each.createdAt === createdAt)
  );
}

/** The newest complete standby copy. Its node may be down. */
export function standbyOf(view: StoreView, original: Original): StandbyCopy | undefined {
  return view
    .list(STANDBY_COPIES)
    .filter((copy) => copy.generation !== "" && view.node(copy.nodeId) && isCopyOf(copy, original))
    .sort((a, b) => b.time - a.time)[0];
}
