import { HealthRecord } from "../gen/creel/cluster/v1/health.ts";
import { defineKind, type Kind } from "./kind.ts";

/** The services that have or recently had unhealthy tasks, by their ids. */
export const HEALTH_RECORDS: Kind<HealthRecord> = defineKind("health", HealthRecord);
