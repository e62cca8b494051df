import type { Clock, Logger, Millis, Random } from "@creel/shared";
import type { SearchLogsRequest } from "@creel/shared/gen/engine/v1/logs.ts";
import type { IdentitySource, NodeServer } from "@creel/shared/tls";
import type { RaftOptions } from "node-raft-server";
import type { Proxies } from "../cluster/outbound.ts";
import type { ManagerDependencies } from "./dependencies.ts";
import type { NewCluster } from "./new-cluster.ts";
import type { RestoredCluster } from "./restored-cluster.ts";

/** How a manager starts. `create`, `restore` and `join` (exactly one of them) only matter if `dataDir` has no manager yet. */
export interface ManagerOptions {
  /** The manager's own directory. */
  dataDir: string;
  identity: IdentitySource;
  /** Called for each applied proposal of this manager with its duration. */
  onProposed?: (ms: Millis) => void;
  /** The node's TLS port; the manager adds its services to it, and removes them when it stops. */
  server: NodeServer;
  /** host:port at which other nodes reach that port. */
  addr: string;
  create?: NewCluster;
  restore?: RestoredCluster;
  /** The other managers are lost for good: start a Raft group of this manager alone, with the state it has. */
  forceNewCluster?: boolean;
  /** Addresses of managers of the cluster to join. */
  join?: string[];
  clock: Clock;
  random: Random;
  logger: Logger;
  raft?: Pick<
    RaftOptions,
    | "tickMs"
    | "electionTicks"
    | "heartbeatTicks"
    | "encryptionKey"
    | "logTail"
    | "reserveBytes"
    | "electionSeed"
    | "open"
  >;
  /** The current settings for connections to the Internet. */
  proxies?: () => Proxies;
  /** Reads the logs of this node without a connection to its port. */
  searchOwnLogs?: (request: SearchLogsRequest, signal: AbortSignal) => AsyncIterable<{ data: Uint8Array }>;
  /** Replacements for the real dependencies. */
  dependencies?: Partial<ManagerDependencies>;
}
