/** Requests to routes: per second, or in total. */
export interface RequestUsage {
  Requests: number;
  /** Requests that got a status of 500 or more, a gRPC status that means a server's fault, or no response. */
  Errors: number;
  /** The total request duration. Divided by `Requests`, it gives the mean latency in seconds. */
  RequestSeconds: number;
}

/** The resources that a container, a service or a machine uses now. Requests are absent until the proxy has sent one. */
export interface Usage extends Partial<RequestUsage> {
  /** CPU cores. */
  CPU: number;
  /** Bytes, without the page cache that the kernel can reclaim. */
  Memory: number;
  /** Bytes per second, as are the next three. */
  NetworkIn: number;
  NetworkOut: number;
  DiskRead: number;
  DiskWrite: number;
  /** The TCP connections that clients have open. Absent unless a task listens on a port, outside the node's own network. */
  Connections?: number;
}

/** A running container on any node. */
export interface ContainerUsage extends Usage {
  ID: string;
  /** For a task: SERVICE.SLOT, or SERVICE.NODE. */
  Name: string;
  /** The node's host name. */
  Node: string;
  /** Absent, like `Service`, unless the container is a task's. */
  TaskID?: string;
  Service?: string;
  /** Without a limit: the machine's memory. */
  MemoryLimit: number;
  PIDs: number;
  /** Bytes since the container's start, and requests since the proxy began to route to it. */
  Totals: Omit<Usage, "CPU" | "Memory" | "Connections">;
}

/** CPU and memory usage of a whole machine; network and disk traffic of its tasks. */
export interface NodeUsage extends Usage {
  /** Bytes of the file system of the node's data root. */
  DiskUsed: number;
  DiskSize: number;
}

/** A node whose metrics are missing from a response. */
export interface MissingNode {
  /** Its host name. */
  Node: string;
  Reason: string;
}

/** The containers of all nodes. */
export interface ClusterStats {
  Containers: ContainerUsage[];
  Missing: MissingNode[];
}

/** The metrics that the usage history records. */
export interface PlottedUsage extends Omit<Usage, keyof RequestUsage | "Connections">, RequestUsage {}

/** The inputs of an autoscaling rule, summed over a service's replicas. */
export interface PlottedLoad {
  /** The number of ready replicas. */
  Replicas: number;
  /** Requests in flight. */
  InFlight: number;
  /** CPU cores. */
  Cores: number;
  /** The service's custom metric. */
  Reported: number;
}

/** The start of a deployment, for marking it in charts. */
export interface DeploymentMark {
  Stack: string;
  Number: number;
  /** In seconds since 1970. */
  Time: number;
  Failed: boolean;
}

/** A time series of resource usage. */
export interface UsageHistory {
  /** The time of the first values, in seconds since 1970. */
  Start: number;
  /** Seconds between two values. */
  Step: number;
  /** Null where nothing was measured. */
  Values: { [Name in keyof PlottedUsage]: (number | null)[] };
  /** For one autoscaled service: its replicas, and the metrics that its rule uses. */
  Load?: { [Name in keyof PlottedLoad]?: (number | null)[] };
  /** The latest deployments in this period that changed the services, oldest first. */
  Deployments?: DeploymentMark[];
  Missing: MissingNode[];
}

export interface UsageApi {
  /** Returns the resource usage of all containers, or of the tasks of `services` (comma-separated names). */
  "GET /creel/stats": { query: { services?: string }; response: ClusterStats };
  /**
   * The usage in the last `minutes` (at most 10,080, which is a week): of all tasks, or of those of a service or a stack, on all nodes or on one.
   * With only `node`, CPU and memory are those of the whole machine.
   */
  "GET /creel/stats/history": {
    query: { service?: string; stack?: string; node?: string; minutes?: number };
    response: UsageHistory;
  };
}
