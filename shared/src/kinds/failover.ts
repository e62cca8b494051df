import { Failover, Lease } from "../gen/creel/cluster/v1/failover.ts";
import { defineKind, type Kind } from "./kind.ts";

/** The leases of services with the label `creel.failover`. */
export const LEASES: Kind<Lease> = defineKind("lease", Lease);

/** The failovers that nobody has acknowledged. */
export const FAILOVERS: Kind<Failover> = defineKind("failover", Failover);
