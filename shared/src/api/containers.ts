import type { FilterQuery, Labels, LogQuery, Output, Tar } from "./common.ts";
import type {
  CreateContainer,
  ExecCreateSchema,
  ExecStartSchema,
  HostConfig,
  UpdateContainerSchema,
} from "./container-config.ts";
import type { Static } from "./schema.ts";

/** A port of a container in a list. */
export interface Port {
  IP?: string;
  PrivatePort: number;
  PublicPort?: number;
  Type: string;
}

/** A mount of a container. */
export interface MountPoint {
  Type: string;
  Name?: string;
  Source: string;
  Destination: string;
  Driver?: string;
  Mode: string;
  RW: boolean;
  Propagation: string;
}

/** A container on one network. */
export interface Endpoint {
  NetworkID: string;
  EndpointID: string;
  /** The interface name inside the container. */
  Interface: string;
  IPAddress: string;
  Aliases: string[] | null;
}

/** With `size`: the size of the writable layer and of the whole root filesystem, in bytes. */
interface Sizes {
  SizeRw?: number;
  SizeRootFs?: number;
}

/** A container in a list. */
export interface ContainerEntry extends Sizes {
  Id: string;
  Names: string[];
  Image: string;
  ImageID: string;
  Command: string;
  /** In seconds since 1970. */
  Created: number;
  Ports: Port[];
  Labels: Labels;
  State: string;
  Status: string;
  HostConfig: { NetworkMode: string };
  NetworkSettings: { Networks: Record<string, Endpoint> };
  Mounts: MountPoint[];
}

/** A container. The response has additional fields that only Docker's clients read. */
export interface Container extends Sizes {
  Id: string;
  Name: string;
  Created: string;
  Image: string;
  State: { Status: string; Running: boolean; Pid: number; ExitCode: number; Error: string };
  Config: CreateContainer & { Hostname: string; Tty: boolean; OpenStdin: boolean; Labels: Labels };
  HostConfig: HostConfig & { AutoRemove: boolean };
  Mounts: MountPoint[];
  NetworkSettings: {
    Ports: Record<string, { HostIp: string; HostPort: string }[] | null>;
    Networks: Record<string, Endpoint>;
  };
}

/** CPU time in nanoseconds. */
export interface CpuStats {
  cpu_usage: { total_usage: number; percpu_usage?: number[] };
  system_cpu_usage?: number;
  online_cpus?: number;
}

/** The kernel's counters of an interface. */
export type InterfaceCounters = Record<
  `${"rx" | "tx"}_${"bytes" | "packets" | "errors" | "dropped"}`,
  number
>;

/** A sample of a container's resource usage, without the fields that only Docker's clients read. */
export interface Stats {
  id: string;
  name: string;
  read: string;
  pids_stats: { current?: number };
  cpu_stats: CpuStats;
  /** The CPU statistics of the previous sample. */
  precpu_stats: CpuStats;
  memory_stats: { usage?: number; limit?: number; stats?: Record<string, number> };
  blkio_stats: { io_service_bytes_recursive: { op: string; value: number }[] | null } & Record<
    string,
    unknown
  >;
  networks?: Record<string, InterfaceCounters>;
}

/** A command in a container, without the fields that only Docker's clients read. */
export interface Exec {
  ID: string;
  ContainerID: string;
  Running: boolean;
  ExitCode: number | null;
  Pid: number;
}

type Stop = { query: { t?: number; signal?: string }; status: 204 };
type Remove = { query: { force?: boolean; v?: boolean; link?: boolean }; status: 204 };
type Resize = { query: { h: number; w: number } };
type Attach = {
  query: Partial<Record<"stream" | "stdin" | "stdout" | "stderr" | "logs", boolean>> & {
    detachKeys?: string;
  };
  status: 101;
};

/** The REST routes of a node's containers. */
export interface ContainerApi {
  "GET /containers/json": {
    query: FilterQuery & { all?: boolean; limit?: number; size?: boolean };
    response: ContainerEntry[];
  };
  "POST /containers/create": {
    query: { name?: string; platform?: string };
    body: CreateContainer;
    response: { Id: string; Warnings: string[] };
    status: 201;
  };
  "POST /containers/prune": {
    query: FilterQuery;
    response: { ContainersDeleted: string[]; SpaceReclaimed: number };
  };
  "GET /containers/:id/json": { query: { size?: boolean }; response: Container };
  "GET /containers/:id/:alias/json": { response: Container };
  "GET /containers/:id/logs": { query: LogQuery; media: Output };
  "GET /containers/:id/top": {
    query: { ps_args?: string };
    response: { Titles: string[]; Processes: string[][] };
  };
  "GET /containers/:id/stats": { query: { stream?: boolean; "one-shot"?: boolean }; lines: Stats };
  "GET /containers/:id/changes": { response: { Path: string; Kind: number }[] | null };
  "GET /containers/:id/export": { media: Tar };
  "HEAD /containers/:id/archive": { query: { path: string } };
  "GET /containers/:id/archive": { query: { path: string }; media: Tar };
  "PUT /containers/:id/archive": {
    query: { path: string; noOverwriteDirNonDir?: boolean; copyUIDGID?: boolean };
    upload: Tar;
  };
  "POST /containers/:id/start": { status: 204 };
  "POST /containers/:id/stop": Stop;
  "POST /containers/:id/restart": Stop;
  "POST /containers/:id/kill": { query: { signal?: string }; status: 204 };
  "POST /containers/:id/pause": { status: 204 };
  "POST /containers/:id/unpause": { status: 204 };
  "POST /containers/:id/rename": { query: { name: string }; status: 204 };
  "POST /containers/:id/update": {
    body: Static<typeof UpdateContainerSchema>;
    response: { Warnings: string[] | null };
  };
  "POST /containers/:id/resize": Resize;
  "POST /containers/:id/wait": {
    query: { condition?: "not-running" | "next-exit" | "removed" };
    lines: { StatusCode: number; Error?: { Message: string } };
  };
  "POST /containers/:id/attach": Attach;
  "GET /containers/:id/attach/ws": Attach;
  "DELETE /containers/:id": Remove;
  "DELETE /containers/:id/:alias": Remove;
  "POST /containers/:id/exec": {
    body: Static<typeof ExecCreateSchema>;
    response: { Id: string };
    status: 201;
  };
  "POST /exec/:id/start": { body: Static<typeof ExecStartSchema>; status: 101 };
  "POST /exec/:id/resize": Resize;
  "GET /exec/:id/json": { response: Exec };
}
