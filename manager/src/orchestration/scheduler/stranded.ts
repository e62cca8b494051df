import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { hasSleepers, isAsleep } from "../../state/feature-state/mod.ts";
import { nextTask, perView } from "../../state/store/mod.ts";
import { noSuitableNode } from "./explanation.ts";
import { filters } from "./filters.ts";
import { NodeInfo } from "./node-info.ts";
import { requirementsOf } from "./requirements.ts";
import { VolumePlacement } from "./volumes.ts";

/** Excludes the resource and port filters, whose results may differ by the time the service wakes. */
const PERSISTENT_FILTERS = filters.filter(
  ({ name, stable }) => stable || name === "volume" || name === "disk",
);

/** A sleeping service that no node could run. */
export interface Stranded {
  service: Service;
  /** The scheduling error that its task would get. */
  reason: string;
  /** The nodes with its data. */
  nodeIds: string[];
}

/** Finds sleeping services that no node could run, by service id. They have no pending task that would reveal this. */
export const strandedSleepers = perView((view): Map<string, Stranded> => {
  const stranded = new Map<string, Stranded>();
  if (!hasSleepers(view)) return stranded;
  const infos = view.nodes().map((node) => new NodeInfo(node));
  const volumes = new VolumePlacement(view);
  for (const service of view.services().filter((each) => isAsleep(view, each))) {
    const task = nextTask(service);
    const requirements = { ...requirementsOf(view, task.group), data: volumes.nodesFor(task) };
    if (infos.some((info) => PERSISTENT_FILTERS.every((filter) => filter.passes(requirements, info))))
      continue;
    const nodeIds = [...(requirements.data?.ids ?? [])];
    stranded.set(service.id, { service, reason: noSuitableNode(requirements, infos), nodeIds });
  }
  return stranded;
});
