import type { ClusterEvent, Manager, ManagerStatus, Monitor, Served, StoreView } from "@creel/manager";
import type { Plan, PromiseClient } from "@creel/shared";
import type { SwarmInfo } from "@creel/shared/api/system";
import type { Audit, AuditEntry } from "@creel/shared/api/users";
import type { ControlReply, ControlRequest } from "@creel/shared/gen/cluster/v1/control.ts";
import type { FoundImage } from "@creel/shared/gen/cluster/v1/images.ts";
import type { Cluster } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { AuditRequest } from "@creel/shared/gen/cluster/v1/users.ts";
import type { BuildsServer } from "@creel/shared/gen/engine/v1/build.ts";
import type {
  ContainersServer,
  EngineServer,
  ImagesServer,
  NetworksServer,
  ResolveReply,
  VolumesServer,
} from "@creel/shared/gen/engine/v1/engine.ts";
import type { PluginsServer } from "@creel/shared/gen/engine/v1/plugin.ts";

/** Docker's `Swarm.LocalNodeState`. */
export type LocalNodeState = SwarmInfo["LocalNodeState"];

/** Options of `swarm init`; addresses as the user wrote them (host, host:port, interface name or empty). */
export interface InitRequest {
  listenAddr: string;
  advertiseAddr: string;
  dataPathAddr: string;
  /** The node follows these addresses as if it had chosen them. */
  followAddress?: boolean;
  /** UDP port of VXLAN; 0 for the default, 4789. */
  dataPathPort: number;
  defaultAddrPool: string[];
  subnetSize: number;
  availability: "active" | "pause" | "drain";
  forceNewCluster: boolean;
  /** Name, labels and settings; absent fields have Docker's defaults. */
  spec: Partial<NonNullable<Cluster["spec"]>>;
}

/** Options of `swarm join`. */
export interface JoinRequest {
  remoteAddrs: string[];
  token: string;
  listenAddr: string;
  advertiseAddr: string;
  dataPathAddr: string;
  followAddress?: boolean;
  availability: "active" | "pause" | "drain";
}

/** Other addresses for this node, as in {@link InitRequest}; an empty one stays. */
export interface AddressRequest {
  advertiseAddr: string;
  dataPathAddr: string;
  /** Managers to try besides those that the node knows. */
  remoteAddrs: string[];
}

/** A backup that this node is to restore; addresses as in {@link InitRequest}. */
export interface RestoreRequest {
  backup: Buffer;
  /** Empty unless the managers were locked when the backup was made. */
  unlockKey: string;
  /** Of the repository that the backup is from; empty for a file of `creel cluster backup`. */
  password: string;
  /** For practice: the cluster only reads its repository, and runs no schedule, alert or certificate order. */
  rehearsal: boolean;
  listenAddr: string;
  advertiseAddr: string;
  dataPathAddr: string;
}

/** Distributes an image to nodes before a service needs it. */
export interface DistributeImageRequest {
  /** name:tag@digest */
  image: string;
  nodeLabels: Record<string, string>;
}

/** One node's progress in fetching the image. */
export interface ImageDistributionProgress {
  nodeId: string;
  hostname: string;
  state: "fetching" | "present" | "fetched" | "failed";
  /** Bytes received. */
  current: number;
  /** Bytes of the layers whose download has begun. */
  total: number;
  error: string;
}

/** An image on a node. */
export interface NodeImage extends Omit<FoundImage, "image"> {
  image: ResolveReply;
  /** The node's host name. */
  node: string;
  /** Whether the node is a worker, and not this one. */
  onWorker: boolean;
}

/** What the nodes have answered about an image's name. */
export interface NodeImages {
  /** This node's come first. */
  found: NodeImage[];
  /** Host names of the managers that did not answer. */
  silent: string[];
}

/** An immutable snapshot of the cluster's objects. */
export interface ClusterView
  extends Pick<
      StoreView,
      "cluster" | "nodes" | "node" | "networks" | "network" | "secrets" | "configs" | "of"
    >,
    Pick<StoreView, "services" | "service" | "serviceByName" | "tasks" | "task" | "tasksOfService"> {}

/**
 * What the API needs of the cluster; the daemon implements it with its manager and worker. All methods reject with
 * Creel's errors: `not_in_swarm`, `not_a_manager`, `worker_not_manager`, `no_leader`, ...
 */
export interface ClusterBackend {
  localState(): LocalNodeState;
  /** Empty while inactive. */
  nodeId(): string;
  nodeAddr(): string;
  /** The error message while the state is `error`. */
  error(): string;
  isManager(): boolean;
  /** The other managers. */
  remoteManagers(): { nodeId: string; addr: string }[];
  /** Resolves with the node's id once the node is ready. */
  init(request: InitRequest): Promise<string>;
  join(request: JoinRequest): Promise<void>;
  /** Resolves with the address that the node advertises then, and whether its machine has it. */
  setAddress(request: AddressRequest): Promise<{ addr: string; isLocal: boolean }>;
  leave(force: boolean): Promise<void>;
  /** The cluster's state as a file; encrypted with the unlock key if the managers are locked. */
  backup(): Promise<Uint8Array>;
  /** Makes this node the only manager of the cluster in a backup. Resolves with the node's id once it is ready. */
  restore(request: RestoreRequest): Promise<string>;
  /** Decrypts the keys of a manager locked by autolock; resolves once the node is ready. */
  unlock(key: string): Promise<void>;
  /** Managers only. `linearizable`: includes every change that was acknowledged before the call. */
  view(options?: { linearizable?: boolean }): Promise<ClusterView>;
  managerStatus(nodeId: string): ManagerStatus | undefined;
  control(request: ControlRequest): Promise<ControlReply>;
  /** The images that a name may mean on this node, and for a manager on all nodes. */
  findImages(ref: string): Promise<NodeImages>;
  /** Makes all nodes, or those with the given labels, fetch an image from this node. Ends when `signal` aborts. */
  distributeImage(
    request: DistributeImageRequest,
    signal: AbortSignal,
  ): AsyncIterable<ImageDistributionProgress>;
  /** Why a service cannot converge without intervention; empty while it can. */
  stuck(serviceId: string): string;
  /**
   * Reserves an address for a container of this node on a cluster network (id or name) and sets the network up on this
   * node. An empty `address` stands for any. Call `release` once the container is connected, or will not be.
   */
  attachNetwork(network: string, address: string): Promise<{ address: string; release(): void }>;
  onEvent(listener: (event: ClusterEvent) => void): () => void;
  /** This node's manager, after waiting for one that is starting. */
  requireManager(): Promise<ManagerBackend>;
  /** One of that manager's features. */
  feature<K extends keyof Served>(name: K): Promise<Served[K]>;
}

/** What the API needs of a manager's core. */
export interface ManagerBackend
  extends Pick<Manager, "why" | "taskLogs" | "connectToTask" | "connectToVolume"> {
  monitor: Pick<Monitor, "status" | "watch" | "verdicts" | "stats" | "history">;
  /** Applies `change` to a copy of the cluster's state and returns what it would do. */
  plan(change: (planned: PlannedCluster) => Promise<void>): Promise<Plan>;
}

/** The copy of the cluster that a plan changes. */
export type PlannedCluster = Pick<ClusterBackend, "view" | "control">;

/** Changes of the cluster, changes of a node's containers and images, and refused requests are kept apart. */
export type AuditTopic = "cluster" | "node" | "refused";

/** The record of who has changed what. */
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

/** The gRPC services of creel-engine that the API uses. All methods reject with Creel's errors. */
export interface EngineBackend {
  engine: PromiseClient<EngineServer>;
  images: PromiseClient<ImagesServer>;
  containers: PromiseClient<ContainersServer>;
  networks: PromiseClient<NetworksServer>;
  volumes: PromiseClient<VolumesServer>;
  builds: PromiseClient<BuildsServer>;
  plugins: PromiseClient<PluginsServer>;
}
