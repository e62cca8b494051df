import { isSet, SERVICE_OPTIONS } from "./api/service-options.ts";
import { CreelError } from "./errors/error.ts";
import type {
  ClusterSpec,
  NetworkSpec,
  Node,
  ServiceSpec,
  TaskSpec,
} from "./gen/creel/cluster/v1/objects.ts";
import { LINK_LOCAL_ADDRESSES, MAC_ADDRESS } from "./interface-options.ts";
import { hostnameOf } from "./node-name.ts";
import { needsRules, routeLabels, validRoutesOf } from "./route-labels.ts";
import { validRuleOf } from "./scale-labels.ts";
import { hasSchedule } from "./schedule.ts";
import { VERSION } from "./version.ts";

/** The feature level of this release, which nodes report. 0.5.0 has level 4, 0.4.0 level 3, and 0.3.0 level 2. 0.2.0 reports none and has level 0; 0.1.0 has level -1. */
export const FEATURE_LEVEL = 5;

/** Something that older releases would drop or get wrong. The functions tell whether a spec uses it. */
export interface Feature {
  /** For errors: "… needs a newer release". */
  what: string;
  /** The first level that has it. */
  level: number;
  /** All nodes need it, not only the managers. */
  everywhere?: true;
  /** The node that runs the task needs it too. */
  task?(spec: TaskSpec): unknown;
  service?(spec: ServiceSpec): unknown;
  network?(spec: NetworkSpec): unknown;
  cluster?(spec: ClusterSpec): unknown;
}

/** The records of manager/src/volumes. */
export const VOLUME_RECORDS: Feature = { what: "adopting a volume", level: 1 };

/** Runs of a job other than by its deployment. */
export const SCHEDULES: Feature = {
  what: "running a job by a schedule or a command",
  level: 2,
  service: hasSchedule,
};

/** Objects of the kinds that `defineKind` makes. */
export const STORED_KINDS: Feature = { what: "this feature", level: 2 };

/** The action that moves stored times back. */
export const CLOCK_STEPS: Feature = { what: "adjusting to a corrected clock", level: 4 };

/** `NodeStatus.shutting_down` */
export const ANNOUNCED_SHUTDOWNS: Feature = { what: "announcing a shutdown", level: 4 };

/** Deployments that the managers carry through. */
export const DEPLOYING: Feature = { what: "a deployment", level: 2 };

/** Deployments that are cancelled, go first, or give way to later changes. */
export const CANCELLING: Feature = { what: "cancelling or superseding a deployment", level: 4 };

/** Decisions of the updater that lapse if the service changes before they are committed. */
export const GUARDED_UPDATES: Feature = { what: "guarding an update", level: 4 };

/** Proxies that know of tasks without traffic. */
export const STANDBY: Feature = { what: "a task on standby", level: 4, everywhere: true };

/** New versions that prove themselves beside the old ones, and the nodes' part in that. */
export const PROBATION: Feature = { what: "a probation", level: 3 };
/** Replacing a service's tasks without a new previous spec. */
export const RESTARTS: Feature = { what: "a restart", level: 3 };

/** Tasks that go on when their node is back, and nodes that a leader in doubt waits for. */
export const OUTLASTING: Feature = { what: "resuming tasks", level: 3 };

/** Nodes compare volumes, remove old images, and tell a task that has done its work from one that a shutdown has ended. */
export const STACK_RESOURCES: Feature = { what: "comparing volumes", level: 3, everywhere: true };

/** Renewals on request, and accounts that are bound to the user's. */
export const ACME_REQUESTS: Feature = { what: "this request about certificates", level: 3 };

/** Routes whose visitors get status 503 on purpose. */
export const ROUTE_MAINTENANCE: Feature = {
  what: "maintenance mode for a route",
  level: 3,
  everywhere: true,
};
/** Leases that keep a service awake. */
export const WAKING: Feature = { what: "waking a service for a command", level: 4 };

/** Proxies that count the requests of each service, and hold those for one that sleeps. */
export const SLEEPING: Feature = { what: "scale to zero", level: 3, everywhere: true };
/** Nodes that tell load balancers to stay away. */
export const TRAFFIC_PAUSES: Feature = { what: "pausing a node's traffic", level: 3 };

/** Replicas that follow a rule, and the nodes' numbers for it. */
export const SCALING: Feature = { what: "a scaling rule", level: 3, everywhere: true, service: validRuleOf };

/** Networks that get more addresses when they fill. */
export const SECOND_SUBNETS: Feature = { what: "a network with two subnets", level: 3, everywhere: true };

/** Secrets whose value comes from a plugin. */
export const SECRET_DRIVERS: Feature = {
  what: "a secret with a driver",
  level: 2,
  task: ({ container }) => container?.secrets.some(({ fromDriver }) => fromDriver),
};

/** Another address pool for an existing cluster. */
export const POOL_CHANGES: Feature = { what: "changing the address pool", level: 4 };

/** Records of the nodes whose ports for routes are closed. */
export const EXPOSURE: Feature = { what: "checking the ports of routes", level: 4 };

/** The features of specs. Add one with each field that changes how something runs. */
const FEATURES: readonly Feature[] = [
  {
    what: "publishing a port on one address",
    level: 0,
    everywhere: true,
    service: ({ endpoint }) => endpoint?.ports.some(({ hostIp }) => hostIp !== ""),
  },
  SCHEDULES,
  SCALING,
  SECRET_DRIVERS,
  { what: "allowing access to hosts", level: 0, cluster: (spec) => spec.allowHostAccess },
  {
    what: "a setting for encrypting all traffic",
    level: 4,
    cluster: (spec) => spec.encryptTraffic !== undefined,
  },
  { what: "a time for spreading replicas", level: 3, cluster: (spec) => spec.spreadAfter !== undefined },
  {
    what: "mounting an image",
    level: 3,
    task: ({ container }) => container?.mounts.some(({ type }) => type === "image"),
  },
  { what: "a service with members", level: 3, everywhere: true, task: (spec) => spec.members },
  { what: "the host's network", level: 0, task: (spec) => spec.hostNetwork },
  { what: "a privileged service", level: 0, task: ({ container }) => container?.unmaskPaths },
  ...SERVICE_OPTIONS.map(
    ({ feature, stored }): Feature => ({ ...feature, task: ({ container }) => isSet(container?.[stored]) }),
  ),
  {
    what: "a CDI device in a service",
    level: 2,
    task: ({ container }) => container?.devices.some(({ hostPath }) => !hostPath.startsWith("/")),
  },
  { what: "sending files with a stack", level: 2, task: ({ container }) => container?.sent },
  { what: "an option of single containers", level: 2, task: ({ container }) => container?.runOptions },
  {
    what: "a MAC or link-local address",
    level: 2,
    task: ({ networks }) =>
      networks.some(({ driverOptions: o }) => o[MAC_ADDRESS] || o[LINK_LOCAL_ADDRESSES]),
  },
  { what: "a network with IPv6", level: 0, network: (spec) => spec.ipv6 },
  {
    what: "a range of addresses",
    level: 0,
    network: (spec) => spec.ipRange || Object.keys(spec.auxAddresses).length,
  },
  {
    what: "reserving a resource by name",
    level: 1,
    service: ({ task }) => task?.reservations?.named.length,
  },
  { what: "a route", level: 2, everywhere: true, service: (spec) => Object.keys(routeLabels(spec)).length },
  {
    what: "a route with rules, timeouts, HTTPS to its tasks or the host *",
    level: 3,
    everywhere: true,
    service: (spec) => validRoutesOf(spec).some(needsRules),
  },
  {
    what: "the route label http2",
    level: 4,
    everywhere: true,
    service: (spec) => validRoutesOf(spec).some(({ http2 }) => http2 !== undefined),
  },
  { what: "apparmor=unconfined", level: 1, service: ({ task }) => task?.container?.apparmorDisabled },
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

/** The features that a network uses. */
export function featuresOfNetwork(spec: NetworkSpec | undefined): Feature[] {
  return FEATURES.filter(({ network }) => spec && network?.(spec));
}

/** The features that the cluster's settings use. */
export function featuresOfCluster(spec: ClusterSpec | undefined): Feature[] {
  return FEATURES.filter(({ cluster }) => spec && cluster?.(spec));
}

/** A node's feature level. One that has not described itself yet has passed the check for joining managers. */
export function levelOf({ description }: Node): number {
  if (!description) return FEATURE_LEVEL;
  const { featureLevel, listeners, routedSubnets, tunnelKey, ipv6 } = description;
  if (featureLevel > 0) return featureLevel;
  // an older leader drops the level of every node
  if (description.engineVersion === VERSION) return FEATURE_LEVEL;
  // 0.1.0 reports none of these
  return ipv6 || listeners.length + routedSubnets.length + tunnelKey.length > 0 ? 0 : -1;
}

/** The nodes that need the feature and lack it. */
export function nodesWithout(feature: Feature, nodes: Node[]): Node[] {
  return nodes.filter((node) => (feature.everywhere || node.manager) && levelOf(node) < feature.level);
}

/** Throws `managers_outdated` or `nodes_outdated` with the names of the nodes to upgrade, if one of the features needs that. */
export function requireFeatures(features: Feature[], nodes: Node[]): void {
  for (const feature of features) {
    const names = nodesWithout(feature, nodes).map(hostnameOf);
    if (names.length === 0) continue;
    const code = feature.everywhere ? "nodes_outdated" : "managers_outdated";
    throw new CreelError(code, { what: feature.what, nodes: names.sort().join(", ") });
  }
}
