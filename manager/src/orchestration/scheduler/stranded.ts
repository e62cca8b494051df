import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { hasSleepers, isAsleep } from "../../state/feature-state/mod.ts";
import { nextTask, type StoreView } from "../../state/store/mod.ts";
import { noSuitableNode } from "./explanation.ts";
import { filters } from "./filters.ts";
import { NodeInfo } from "./node-info.ts";
import { requirementsOf } from "./requirements.ts";
import { VolumePlacement } from "./volumes.ts";

/** Free resources and ports are left out: they may be free when the service wakes. */
const LASTING = filters.filter(({ name, stable }) => stable || name === "volume" || name === "disk");

/** A sleeping service for which no node is left. */
export interface Stranded {
  service: Service;
  /** As its task would give it. */
  reason: string;
  /** The nodes with its data. */
  nodeIds: string[];
}

const known = new WeakMap<StoreView, Map<string, Stranded>>();

/** The sleeping services whose first task no node could run, by their ids. They have no task that would show it. */
export function strandedSleepers(view: StoreView): Map<string, Stranded> {
  return known.getOrInsertComputed(view, () => {
    const stranded = new Map<string, Stranded>();
    if (!hasSleepers(view)) return stranded;
    const infos = view.nodes().map((node) => new NodeInfo(node));
    const volumes = new VolumePlacement(view);
    for (const service of view.services().filter((each) => isAsleep(view, each))) {
      const task = nextTask(service);
      const requirements = { ...requirementsOf(view, task.group), data: volumes.nodesFor(task) };
      if (infos.some((info) => LASTING.every((filter) => filter.passes(requirements, info)))) continue;
      const nodeIds = [...(requirements.data?.ids ?? [])];
      stranded.set(service.id, { service, reason: noSuitableNode(requirements, infos), nodeIds });
    }
    return stranded;
  });
}
