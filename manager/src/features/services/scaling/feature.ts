import type { ManagerFeature } from "../../../feature.ts";
import { scalingCauses, scalingProblems } from "./explain.ts";
import { LoadScaler } from "./load/controller.ts";
import { nodeSources } from "./load/sources.ts";
import { dropUnplacedReplicas } from "./spare-replicas.ts";

/** Autoscaling. */
export const scaling = {
  loops: () => [{ name: "scaling", run: dropUnplacedReplicas }],
  controllers: (manager) => ({ "scaling by load": new LoadScaler(nodeSources(manager)) }),
  serviceCauses: scalingCauses,
  problems: scalingProblems,
} satisfies ManagerFeature;
