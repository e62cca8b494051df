import type { StandbyCopy } from "@creel/shared/gen/cluster/v1/standby.ts";
import { STANDBY_COPIES } from "@creel/shared/kinds/standby";
import type { StoreView } from "../store/mod.ts";

/** A volume or folder of a node. */
export interface Original {
  name: string;
  nodeId: string;
  createdAt: number;
}

/** Whether the copy is of this very volume, and not of another with its name. */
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
    .of(STANDBY_COPIES)
    .list()
    .filter((copy) => copy.generation !== "" && view.node(copy.nodeId) && isCopyOf(copy, original))
    .sort((a, b) => b.time - a.time)[0];
}
