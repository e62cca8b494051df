// Feature gates for clusters with mixed releases. A feature is usable once all nodes that need it report its level.

import { isSet, SERVICE_OPTIONS } from "../api/service-options.ts";
import { hostnameOf } from "../cluster/node-name.ts";
import { CreelError } from "../errors/error.ts";
import {
  type ClusterSpec,
  type Node,
  NodeState,
  type ServiceSpec,
  type TaskSpec,
} from "../gen/creel/cluster/v1/objects.ts";
import { policyOf } from "../policy/policy.ts";
import { tooOldError, VERSION } from "./version.ts";

/** The feature level of this release, which nodes report. 0.6.0 has level 5. */
export const FEATURE_LEVEL = 6;

/** The feature level of `OLDEST_PEER`. Features up to this level need no declaration. */
export const OLDEST_PEER_LEVEL = 3;

/** A capability that older releases would drop or mishandle. The optional predicates detect whether a spec uses it. */
export interface Feature {
  /** For errors: "… needs a newer release". */
  what: string;
  /** The first level that supports the feature. */
  level: number;
  /** Required on all nodes, not only on the managers. */
  everywhere?: true;
  /** A task feature is also required on the node that runs the task. */
  task?(spec: TaskSpec): unknown;
  service?(spec: ServiceSpec): unknown;
  cluster?(spec: ClusterSpec): unknown;
}

/** The action that moves stored times back. */
export const CLOCK_STEPS: Feature = { what: "adjusting to a corrected clock", level: 4 };

/** `NodeStatus.shutting_down` */
export const ANNOUNCED_SHUTDOWNS: Feature = { what: "announcing a shutdown", level: 4 };

/** Cancelling, prioritizing and superseding deployments. */
export const CANCELLING: Feature = { what: "cancelling or superseding a deployment", level: 4 };

/** Updater decisions that are discarded if the service changes before they are committed. */
export const GUARDED_UPDATES: Feature = { what: "guarding an update", level: 4 };

/** Proxy support for tasks that are out of rotation: they run, but get no traffic (`ProxyBackend.standby`). */
export const OUT_OF_ROTATION_TASKS: Feature = { what: "a task on standby", level: 4, everywhere: true };

/** `PortConfig.ipv6` */
export const IPV6_PORTS: Feature = { what: "publishing ports on IPv6", level: 5 };

/** A waiting task that has the addresses of its predecessor. An older leader would route them to the wrong one. */
export const KEPT_ADDRESSES: Feature = { what: "keeping a replica's address through an update", level: 6 };

/** `UpdatePlan.oldWasOutOfRotation` and `Cause.wasOutOfRotation` */
export const OUT_OF_ROTATION_STOPS: Feature = {
  what: "stopping a task that is out of rotation at once",
  level: 6,
};

/** `StackPath.created`, which keeps a second stack of the project out of the directory. */
export const CREATED_PATHS: Feature = { what: "creating a missing path on a node", level: 6 };

/** `Service.stopped`, and restarts that keep the containers. */
export const RUN_STATES: Feature = { what: "stopping or starting a service", level: 6 };

/** `NodeFirewall.InspectIpv6`, and the records of its results. */
export const IPV6_FIREWALLS: Feature = { what: "checking firewall rules for IPv6", level: 6 };

/** Tasks that accept IPv6 visitors over an ingress network without IPv6. Only a task's node needs it. */
export const VISITOR_PATHS: Feature = { what: "keeping the addresses of IPv6 visitors", level: 6 };

/** The records of clones, which an older leader would never remove. */
export const CLONE_REPORTS: Feature = { what: "reporting a clone of a node", level: 6 };

/** The history of metrics in steps of ten minutes. Only the node that is asked needs it. */
export const WEEK_OF_METRICS: Feature = { what: "keeping a week of metrics", level: 6, everywhere: true };

/** The dashboard's route and logins. An older leader would let services claim its host. */
export const SHARED_DASHBOARD: Feature = { what: "publishing the dashboard", level: 6 };

/** Leases that keep a service awake. */
export const WAKING: Feature = { what: "waking a service for a command", level: 4 };

/** Changing the address pool of an existing cluster. */
export const POOL_CHANGES: Feature = { what: "changing the address pool", level: 4 };

/** Records of the nodes whose ports for routes are closed. */
export const EXPOSURE: Feature = { what: "checking the ports of routes", level: 4 };

/** Host names that the leader adds to the tasks that it sends. */
export const KEPT_HOST_NAMES: Feature = { what: "keeping host names", level: 5 };

/** Nodes that record the disks of their volumes and host directories. */
export const PLACES: Feature = { what: "adopting a host directory", level: 5, everywhere: true };

/** `Operation.lastCopy` and `Lease.activeUntil` */
export const PROMOTION: Feature = { what: "promoting a standby copy", level: 5 };

/** Alert receivers of the format `email`. */
export const EMAIL_ALERTS: Feature = { what: "sending alerts by email", level: 5 };

/** The service `NodeBuilds`. Only the build node and the manager that uses it need it. */
export const BUILD_NODES: Feature = { what: "building for a manager", level: 5 };

/** Leases on data, which every node has to honour. */
export const FAILOVER: Feature = {
  what: "the label creel.failover",
  level: 4,
  everywhere: true,
  service: (spec) => policyOf(spec).failover,
};

/** Ports on single IPv6 addresses, and one number on several addresses. */
export const PORT_ADDRESSES: Feature = {
  what: "publishing a port on an IPv6 address or on several addresses",
  level: 6,
  everywhere: true,
  service: ({ endpoint }) => {
    const bound = (endpoint?.ports ?? []).filter(({ hostIp }) => hostIp);
    // earlier releases accept a number twice if the modes differ
    const keys = bound.flatMap((port) =>
      port.publishedPort ? `${port.publishMode === "host"} ${port.publishedPort}/${port.protocol}` : [],
    );
    return bound.some(({ hostIp }) => hostIp.includes(":")) || new Set(keys).size < keys.length;
  },
};

/** The steps that read a place's lineage, and measure and remove kept copies. */
export const LINEAGE: Feature = { what: "managing kept copies", level: 6, everywhere: true };

/** The features of specs. Add one with each field that changes how something runs. */
const FEATURES: readonly Feature[] = [
  {
    what: "a setting for encrypting all traffic",
    level: 4,
    cluster: (spec) => spec.encryptTraffic !== undefined,
  },
  ...SERVICE_OPTIONS.flatMap(({ feature, stored }): Feature[] =>
    feature ? [{ ...feature, task: ({ container }) => isSet(container?.[stored]) }] : [],
  ),
  { what: "the label creel.standby", level: 4, everywhere: true, service: (spec) => policyOf(spec).standby },
  FAILOVER,
  PORT_ADDRESSES,
  {
    what: "the label creel.role or creel.depends-on",
    level: 5,
    service: (spec) => policyOf(spec).hasOverrides,
  },
  { what: "service affinity", level: 6, service: (spec) => policyOf(spec).affinities.length > 0 },
  {
    what: "the label creel.balance",
    level: 6,
    everywhere: true,
    service: (spec) => policyOf(spec).balance !== "round-robin",
  },
  {
    what: "the route label http2",
    level: 4,
    everywhere: true,
    service: (spec) => policyOf(spec).routes.some(({ http2 }) => http2 !== undefined),
  },
];

/** The features that a service uses, with those of its tasks. */
export function featuresOfService(spec: ServiceSpec | undefined): Feature[] {
  return FEATURES.filter(
    ({ service, task }) => spec && (service?.(spec) || (spec.task && task?.(spec.task))),
  );
}

/** The features that the node of a task must have. */
export function featuresOfTask(spec: TaskSpec): Feature[] {
  return FEATURES.filter(({ task }) => task?.(spec));
}

/** The features that the cluster's settings use. */
export function featuresOfCluster(spec: ClusterSpec | undefined): Feature[] {
  return FEATURES.filter(({ cluster }) => spec && cluster?.(spec));
}

/** A node's feature level. A node without a description counts as current, since joining managers are checked on entry. */
export function levelOf({ description }: Node): number {
  if (!description) return FEATURE_LEVEL;
  // A leader before 0.3.0 drops every node's level. Errors must still name only the old nodes.
  return description.featureLevel || (description.engineVersion === VERSION ? FEATURE_LEVEL : 0);
}

/** Whether the node last reported a release older than `OLDEST_PEER`. */
export function isTooOld(node: Node): boolean {
  return levelOf(node) < OLDEST_PEER_LEVEL;
}

/** The nodes that are known to be too old. The record of a disconnected node may predate its upgrade, or come from an old backup. */
export function connectedOldNodes(nodes: Node[]): Node[] {
  return nodes.filter((node) => node.status?.state === NodeState.NODE_STATE_READY && isTooOld(node));
}

/** Throws `release_too_old` with the names of those nodes that are older than `OLDEST_PEER`. */
export function requireSupported(nodes: Node[]): void {
  const names = nodes.filter(isTooOld).map(hostnameOf);
  if (names.length > 0) throw tooOldError(names);
}

/** The nodes that need the feature and lack it. */
export function nodesWithout(feature: Feature, nodes: Node[]): Node[] {
  return nodes.filter((node) => (feature.everywhere || node.manager) && levelOf(node) < feature.level);
}

/** Throws `managers_outdated` or `nodes_outdated`, naming the nodes to upgrade, if any feature is unsupported. */
export function requireFeatures(features: Feature[], nodes: Node[]): void {
  for (const feature of features) {
    const names = nodesWithout(feature, nodes).map(hostnameOf);
    if (names.length === 0) continue;
    const code = feature.everywhere ? "nodes_outdated" : "managers_outdated";
    throw new CreelError(code, { what: feature.what, nodes: names.sort().join(", ") });
  }
}
