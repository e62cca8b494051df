import type { ManagerFeature } from "../../feature.ts";
import { scalingCauses, scalingFindings } from "./explain.ts";
import { giveWay } from "./give-way.ts";
import { LoadScaler } from "./load/controller.ts";
import { nodeSources } from "./load/sources.ts";

/** Autoscaling. */
export const scaling = {
  loops: () => [{ name: "scaling", run: giveWay }],
  controllers: (parts) => ({ "scaling by load": new LoadScaler(nodeSources(parts)) }),
  serviceCauses: scalingCauses,
  findings: scalingFindings,
} satisfies ManagerFeature;
