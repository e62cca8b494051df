import type { Cluster, Node, ServiceSpec } from "../gen/creel/cluster/v1/objects.ts";
import { policyOf } from "../policy/policy.ts";
import { usesNodeLabels } from "../template/task-template.ts";
import { OLDEST_PEER } from "./version.ts";

/** The level of this release. */
export const FEATURE_LEVEL = 7;

/** The level of `OLDEST_PEER`. */
export const OLDEST_PEER_LEVEL = 6;

/** The release that introduced a supported level. */
export const versionOfLevel = (level: number): string => (level > OLDEST_PEER_LEVEL ? "0.8.0" : OLDEST_PEER);

/** An option or a behaviour that the previous release would drop or mishandle. */
export interface Feature {
  /** For errors: "… needs a newer release". */
  what: string;
  level: number;
  /** Whether a spec uses it. */
  service?(spec: ServiceSpec): unknown;
}

/** `.Node.Labels`, which only the leader can send, and older nodes do not expand. */
export const NODE_LABEL_TEMPLATES: Feature = {
  what: "using node labels in a template",
  level: 7,
  service: ({ task }) =>
    [task?.container?.hostname ?? "", ...(task?.container?.env ?? [])].some(usesNodeLabels),
};

/** The request `RestartReplica`. */
export const REPLICA_RESTARTS: Feature = { what: "restarting one replica", level: 7 };

/** The request `forget_lost_volume`. */
export const LOST_VOLUME_REMOVAL: Feature = { what: "removing the volume of a removed node", level: 7 };

/** Records of the tasks that proxies have ejected. An older leader would never remove them. */
export const EJECTION_RECORDS: Feature = { what: "reporting ejected replicas", level: 7 };

/** A route's label `eject`, which older managers do not know. */
const EJECT_LABEL: Feature = {
  what: "the label creel.http.eject",
  level: 7,
  service: ({ labels, task }) => policyOf({ labels, task }).routes.some(({ eject }) => eject !== undefined),
};

/** `ServiceSpec.exposed` */
export const EXPOSED_PORTS: Feature = { what: "waiting for exposed ports", level: 7 };

/** Kept copies with the reason `later`. An older leader would delete the volume of one that was found empty. */
export const LATER_VOLUMES: Feature = { what: "keeping later volumes", level: 7 };

/** Kept copies with the reason `forgotten`, and `VolumeFacts.used`, which older managers would drop. */
export const FORGOTTEN_VOLUMES: Feature = { what: "keeping forgotten volumes", level: 7 };

/** A stack's removal keeps the kept copies among its volumes. An older leader would delete them, so no plan promises it. */
export const COPIES_OUTLAST_STACKS: Feature = { what: "keeping copies when a stack is removed", level: 7 };

/** Records of data that is unrelated to its latest backup. An older leader would remove them. */
export const UNKNOWN_ORIGINS: Feature = { what: "reporting data of unknown origin", level: 7 };

/** `Task.is_spared`. An older node stops every unhealthy task, and an older leader would never restart a spared one. */
export const SPARED_TASKS: Feature = {
  what: "keeping unhealthy tasks running",
  level: 7,
  service: (spec) => !policyOf(spec).restartsUnhealthy,
};

/** `Recovery.blocks_outgoing`, which older nodes would ignore. Such a rehearsal starts at this level, so that none can join. */
export const ISOLATED_REHEARSALS: Feature = { what: "blocking a rehearsal's outgoing traffic", level: 7 };

/** `Service.rollback_target` */
export const ROLLBACK_TARGETS: Feature = { what: "skipping scaling in a rollback", level: 7 };

/** `StackPath.git_tree`, which an older leader would leave outdated. */
export const GIT_TREES: Feature = { what: "recording the git tree of a mounted path", level: 7 };

/** `Deploy.rollback_values`. An older leader would restore the old values. */
export const KEPT_VALUES: Feature = { what: "keeping today's values in a rollback", level: 7 };

/** `Deploy.canary_percent`. An older leader would deploy to all visitors, and older proxies would ignore the share. */
export const CANARIES: Feature = { what: "a canary release", level: 7 };

/** `Platform.variant` of a service's image, which older managers would drop. */
export const PROCESSOR_LEVELS: Feature = { what: "placing tasks by the level of a processor", level: 7 };

/**
 * The options of services that are features: the leader refuses a request that adds one while it is off. A new kind of request has
 * `Handler.needs` instead, and a new behaviour of the managers asks {@link isEnabled}.
 */
const SERVICE_FEATURES: readonly Feature[] = [NODE_LABEL_TEMPLATES, SPARED_TASKS, EJECT_LABEL];

/** The part of the store that has the cluster's version. */
export interface VersionedCluster {
  cluster(): Cluster;
}

/** The level that all nodes of the cluster have. */
export function clusterLevel(cluster: Cluster | undefined): number {
  return cluster?.featureLevel ?? OLDEST_PEER_LEVEL;
}

/**
 * The format number for a cluster's snapshots and for its members' state. It rises with the cluster's version, so that the previous
 * release refuses them instead of dropping what it does not know.
 */
export function formatOfLevel(level: number): number {
  return level > OLDEST_PEER_LEVEL ? 2 : 1;
}

export function isEnabled({ level }: Feature, view: VersionedCluster): boolean {
  return level <= clusterLevel(view.cluster());
}

export function featuresOfService(spec: ServiceSpec | undefined): Feature[] {
  return SERVICE_FEATURES.filter(({ service }) => spec && service?.(spec));
}

/** The level that the node last reported. One that has never connected counts as current, since its first session is checked. */
export function levelOf({ description }: Node): number {
  return description?.featureLevel ?? FEATURE_LEVEL;
}

/** Whether the node last reported a release that is older than the cluster's version. The leader gives such a node no session. */
export function isTooOld(node: Node, view: VersionedCluster): boolean {
  return levelOf(node) < clusterLevel(view.cluster());
}
