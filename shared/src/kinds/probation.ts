import { Probation } from "../gen/creel/cluster/v1/probation.ts";
import { defineKind } from "../kind.ts";

/** The probations of the deployments that are under way, by the ids of their services. */
export const PROBATIONS = defineKind("probation", Probation);
