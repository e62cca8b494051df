import type { Duplex } from "node:stream";
import type {
  ClusterEvent,
  JoinOptions,
  Manager,
  Monitor,
  NewClusterOptions,
  StoreView,
} from "@creel/manager";
import type { CallOptions, DistributionProgress, EngineServices, Plan } from "@creel/shared";
import type { SwarmInfo } from "@creel/shared/api/system";
import type { Audit, AuditEntry } from "@creel/shared/api/users";
import type { ControlReply, ControlRequest } from "@creel/shared/gen/cluster/v1/control.ts";
import type { ServiceNeeds } from "@creel/shared/gen/cluster/v1/dispatcher.ts";
import type { FoundImage } from "@creel/shared/gen/cluster/v1/images.ts";
import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { AuditRequest } from "@creel/shared/gen/cluster/v1/users.ts";
import type { Image, ResolveReply } from "@creel/shared/gen/engine/v1/engine.ts";

/** A snapshot of this node's cluster membership. The strings are empty while it is `inactive`. */
export interface LocalNode {
  state: SwarmInfo["LocalNodeState"];
  id: string;
  clusterId: string;
  addr: string;
  /** The problem with its membership, if any. */
  error: string;
  isManager: boolean;
  /** The managers that this node knows. */
  managers(): { nodeId: string; addr: string }[];
}

/** Addresses as a user has written them: host, host:port, an interface's name, or empty. */
export interface RequestedAddresses {
  listenAddr: string;
  advertiseAddr: string;
  dataPathAddr: string;
  /**
   * The addresses were detected automatically, so the node follows address changes as if they were omitted.
   */
  followAddress?: boolean;
}

/** A backup that this node is to restore. */
export interface RestoreRequest extends RequestedAddresses {
  backup: Buffer;
  /** Empty unless the managers were locked when the backup was made. */
  unlockKey: string;
  /** The password of the backup's repository; empty for a file from `creel cluster backup`. */
  password: string;
  /**
   * A recovery drill: the cluster only reads its repository, and runs no schedules, alerts or certificate
   * orders.
   */
  rehearsal: boolean;
  /** A rehearsal's tasks may connect to other hosts. */
  allowOutgoing: boolean;
  /** Restores even if a manager of the original cluster answers. */
  force: boolean;
}

/**
 * Joins and leaves a cluster. Each method resolves once the node is ready; a returned string is the node's
 * id.
 */
export interface MembershipBackend {
  init(request: NewClusterOptions & RequestedAddresses & { forceNewCluster: boolean }): Promise<string>;
  join(request: JoinOptions & RequestedAddresses): Promise<void>;
  /**
   * Empty addresses are unchanged, and `remoteAddrs` are additional managers to try. `isLocal`: the
   * advertised address belongs to this machine.
   */
  setAddress(
    request: Omit<RequestedAddresses, "listenAddr"> & { remoteAddrs: string[] },
  ): Promise<{ addr: string; isLocal: boolean }>;
  leave(force: boolean): Promise<void>;
  /** The cluster's state as a file; encrypted with the unlock key if the managers are locked. */
  backup(): Promise<Uint8Array>;
  /** Makes this node the only manager of the cluster in a backup. */
  restore(request: RestoreRequest): Promise<string>;
  /** Decrypts the keys of a manager locked by autolock. */
  unlock(key: string): Promise<void>;
}

/** Distributes an image to nodes before a service needs it. */
export interface DistributeImageRequest {
  /** name:tag@digest */
  image: string;
  nodeLabels: Record<string, string>;
}

/** An image on a node. */
export interface NodeImage extends Omit<FoundImage, "image"> {
  image: ResolveReply;
  /** The node's host name. */
  node: string;
  /** Whether the node is a worker, and not this one. */
  onWorker: boolean;
}

/** The nodes' responses to an image lookup. */
export interface NodeImages {
  /** This node's images come first. */
  found: NodeImage[];
  /** Host names of the managers that did not respond. */
  silent: string[];
}

/** Another node that runs build steps for this one. */
export interface BuildNode {
  /** This node's engine, except that build steps and their pulls run there. */
  engine: EngineBackend;
  /** Copies one of this node's images there. */
  sendImage(image: Image, options?: CallOptions): Promise<void>;
}

/** An immutable snapshot of the cluster's objects. */
export interface ClusterView
  extends Pick<
      StoreView,
      "cluster" | "nodes" | "node" | "networks" | "network" | "secrets" | "configs" | "volume" | "of"
    >,
    Pick<StoreView, "services" | "service" | "serviceByName" | "tasks" | "task" | "tasksOfService"> {}

/**
 * What the API needs of the cluster; the daemon implements it with its manager and worker. All methods reject with
 * Creel's errors: `not_in_swarm`, `not_a_manager`, `worker_not_manager`, `no_leader`, ...
 */
export interface ClusterBackend {
  local(): LocalNode;
  /** This node's manager, after waiting for one that is starting. */
  requireManager(): Promise<ManagerBackend>;
  /** The manager's view and requests, which a plan replaces. `linearizable`: includes every change that was acknowledged before the call. */
  view(options?: { linearizable?: boolean; timeoutMs?: number }): Promise<ClusterView>;
  control(request: ControlRequest): Promise<ControlReply>;
  /** Finds the images that match a name on this node or, on a manager, on all nodes. */
  findImages(ref: string): Promise<NodeImages>;
  /** Returns the same object for as long as its connection lasts. */
  buildNode(node: Node): BuildNode;
  /** Makes all nodes, or those with the given labels, fetch an image from this node. Ends when `signal` aborts. */
  distributeImage(request: DistributeImageRequest, signal: AbortSignal): AsyncIterable<DistributionProgress>;
  /**
   * Reserves an address for a container of this node on a cluster network (id or name) and sets the network
   * up on this node. An empty `address` allocates any free one. Call `release` once the container is
   * connected, or the attempt is abandoned.
   */
  attachNetwork(network: string, address: string): Promise<{ address: string; release(): void }>;
  /** The volumes and images that services need on this node, even while they have no containers here. */
  needs(): ServiceNeeds;
  onEvent(listener: (event: ClusterEvent) => void): () => void;
}

/** What the API needs of a manager. */
export interface ManagerBackend
  extends Pick<Manager, "features" | "why" | "stuck" | "managerStatus" | "searchLogs" | "connectToVolume"> {
  /** Connects to the REST API of the task's node. If the API itself only sends a signal, the user need not be allowed to enter the task. */
  connectToTask(taskId: string, purpose?: "signal"): Duplex;
  monitor: Pick<Monitor, "status" | "unreachableManagers" | "watch" | "verdicts" | "stats" | "history">;
  /** Applies `change` to a copy of the cluster's state and returns what it would do. By default, also simulates the loss of each node. */
  plan(change: (planned: PlannedCluster) => Promise<void>, checksNodeLoss?: boolean): Promise<Plan>;
}

/** The copy of the cluster that a plan changes. */
export type PlannedCluster = Pick<ClusterBackend, "view" | "control">;

/**
 * The audit log stores cluster changes, changes to a node's containers and images, and denied requests
 * separately.
 */
export type AuditTopic = "cluster" | "node" | "refused";

/** The audit log. */
export interface AuditBackend {
  add(topic: AuditTopic, entry: AuditEntry): void;
  /** On a manager the entries of all nodes, otherwise this node's. */
  read(request: AuditRequest): Promise<Audit>;
}

/** Counts the API's requests, and provides the response to `/metrics`. */
export interface MetricsBackend {
  /** `route` is the pattern, which keeps the number of time series small; `seconds` is the duration of the request. */
  request(method: string, route: string, status: number, seconds: number): void;
  /** All metrics in Prometheus' text format. */
  render(): Promise<{ contentType: string; text: string }>;
}

/** What the API uses of creel-engine. */
export type EngineBackend = EngineServices;
