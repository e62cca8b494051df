import type { Logger, Random } from "@creel/shared";
import type { LogChecker } from "./log-checker.ts";
import type { Network } from "./network.ts";
import type { RaftTransport } from "./raft-transport.ts";
import type { RpcTransport } from "./rpc.ts";
import type { VirtualTime } from "./time.ts";
import type { Trace } from "./trace.ts";

/** What all simulated machines share. */
export interface Environment {
  time: VirtualTime;
  random: Random;
  trace: Trace;
  network: Network;
  rpc: RpcTransport;
  raft: RaftTransport;
  logChecker: LogChecker;
  logger: Logger;
  /** Receives the body of each webhook request, and returns the error if it fails. */
  onWebhook(body: string): string | undefined;
  /** Ends the simulation as failed. */
  fail(reason: string): void;
}
