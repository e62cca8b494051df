import { ClosedPorts, UnfilteredPorts } from "../gen/creel/cluster/v1/site_ports.ts";
import { defineKind, type Kind } from "./kind.ts";

/** The nodes to which visitors cannot connect, by the nodes' ids. */
export const CLOSED_PORTS: Kind<ClosedPorts> = defineKind("closed-ports", ClosedPorts);

/** The nodes that restrict published ports for IPv4 only, by the nodes' ids. */
export const UNFILTERED_PORTS: Kind<UnfilteredPorts> = defineKind("unfiltered-ports", UnfilteredPorts);
