import type { FilterQuery, Labels } from "./common.ts";
import type { ContainerEntry } from "./containers.ts";
import type { BuildCacheEntry, ImageEntry } from "./images.ts";
import type { GenericResource } from "./services.ts";
import type { Cluster } from "./swarm.ts";
import type { Volume } from "./volumes.ts";

/** The newest supported version of the Docker Engine API. */
export const MAX_API_VERSION = "1.53";

/**
 * The version that these types describe, and that of requests without one. `creel` asks for it, because nodes of the previous
 * release have no newer one.
 */
export const API_VERSION = "1.51";

/**
 * In Docker's protocol, a broken connection is indistinguishable from the end of a container's output. If both the request and
 * the response of an attach or exec carry this header, complete output ends with an empty frame on stream 0.
 */
export const END_MARK_HEADER = "x-creel-end-mark";

/** With `POST /build` and `POST /session`: the id of the build node that runs the steps. */
export const BUILD_NODE_HEADER = "x-creel-build-node";

/** A node's cluster membership. */
export interface SwarmInfo {
  NodeID: string;
  NodeAddr: string;
  LocalNodeState: "inactive" | "pending" | "active" | "error" | "locked";
  /** Whether the node is a manager. Only managers report `Nodes`, `Managers` and `Cluster`. */
  ControlAvailable: boolean;
  Error: string;
  RemoteManagers: { NodeID: string; Addr: string }[] | null;
  Nodes?: number;
  Managers?: number;
  Cluster?: Cluster;
}

/** A node's system information, without the fields that only Docker's clients read. */
export interface Info {
  ID: string;
  Name: string;
  ServerVersion: string;
  Containers: number;
  ContainersRunning: number;
  ContainersPaused: number;
  ContainersStopped: number;
  Images: number;
  Driver: string;
  DriverStatus: [string, string][];
  LoggingDriver: string;
  CgroupDriver: string;
  CgroupVersion: string;
  Runtimes: Record<string, { path: string }>;
  DefaultRuntime: string;
  SecurityOptions: string[];
  /** The devices in the node's CDI specs. */
  DiscoveredDevices?: { Source: string; ID: string }[];
  KernelVersion: string;
  OperatingSystem: string;
  OSType: string;
  Architecture: string;
  NCPU: number;
  MemTotal: number;
  GenericResources: GenericResource[] | null;
  DockerRootDir: string;
  Labels: string[];
  RegistryConfig: {
    Mirrors: string[];
    InsecureRegistryCIDRs: string[];
    IndexConfigs: Record<string, { Name: string; Mirrors: string[]; Secure: boolean; Official: boolean }>;
  };
  Swarm: SwarmInfo;
  Warnings: string[] | null;
}

/** The versions of a node's programs. */
export interface Version {
  Platform: { Name: string };
  /** `Engine` is creeld. */
  Components: { Name: string; Version: string; Details: Labels }[];
  /** A version of Docker, for clients that expect one. */
  Version: string;
  ApiVersion: string;
  MinAPIVersion: string;
  GitCommit: string;
  Os: string;
  Arch: string;
  KernelVersion: string;
  BuildTime: string;
}

/** A change of an object. */
export interface Event {
  Type: string;
  Action: string;
  Actor: { ID: string; Attributes: Labels };
  scope?: string;
  time: number;
  timeNano: number;
}

/** The disk usage of a node's objects. Types that were not requested are null. */
export interface DiskUsage {
  LayersSize: number;
  /** The bytes that removing unused images would free; dockerd does not report this. */
  ImagesReclaimable?: number;
  Images: ImageEntry[] | null;
  Containers: ContainerEntry[] | null;
  Volumes: Volume[] | null;
  BuildCache: BuildCacheEntry[] | null;
  /** With the query `ownFiles`; dockerd does not report it. */
  OwnFiles?: OwnFiles;
}

/** The bytes of everything else in the data root. */
export interface OwnFiles {
  /** The logs of containers, removed tasks, routes and Creel itself, and the audit log. */
  Logs: number;
  /** The Raft log, its snapshots and its reserve. */
  ClusterState: number;
  /** Copies of volumes, restic's cache, and WAL that is not uploaded yet. */
  BackupCache: number;
  Other: number;
}

/** The REST routes about a node's daemon. */
export interface SystemApi {
  "GET /_ping": { media: "text/plain" };
  "HEAD /_ping": { status: 200 };
  "GET /version": { response: Version };
  "GET /info": { response: Info };
  "GET /events": { query: FilterQuery & { since?: string; until?: string }; lines: Event };
  "GET /system/df": { query: { type?: string[]; ownFiles?: boolean }; response: DiskUsage };
  /** The node's metrics in the format of Prometheus. */
  "GET /metrics": { media: "text/plain" };
  /** A CPU profile of creeld, in V8's format. */
  "GET /debug/profile": { query: { seconds?: number }; media: "application/json" };
  /** A snapshot of creeld's heap, in V8's format. */
  "GET /debug/heap": { media: "application/json" };
}
