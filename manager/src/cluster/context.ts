import type { Clock, Logger, Random } from "@creel/shared";
import type { IdentitySource, NodeConnector, NodeServer } from "@creel/shared/tls";
import type { RaftServer } from "node-raft-server";
import type { Replica } from "../state/replica/replica.ts";

/** What all components of a manager share. */
export interface CoreContext {
  replica: Replica;
  raft: RaftServer;
  identity: IdentitySource;
  peers: NodeConnector;
  /** The node's TLS port, for gRPC services. */
  server: NodeServer;
  /** Aborts when the manager stops. */
  stopped: AbortSignal;
  clock: Clock;
  random: Random;
  logger: Logger;
}
