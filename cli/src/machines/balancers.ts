// Gives a load balancer the time to notice that a node wants no more traffic.
import type { Node } from "@creel/shared/api/nodes";
import { sleep } from "@creel/shared/clock";
import type { Command } from "commander";
import { type DaemonError, unlessOlderDaemon } from "../error.ts";
import { parseDuration } from "../options/values.ts";
import type { Client } from "../rest/client.ts";
import { troubleOf } from "./nodes.ts";

/** Three checks at the usual interval. */
const DEFAULT_WAIT_MS = 30_000;
/** How much longer than the wait a pause lasts if the command is interrupted. */
const SPARE_MS = 60_000;

export interface BalancerOptions {
  /** In nanoseconds. */
  balancerWait?: number;
}

export function balancerOption(command: Command): Command {
  return command.option(
    "--balancer-wait <duration>",
    "how long a load balancer takes to notice that a node is not ready (default: 30s)",
    parseDuration,
  );
}

export function balancerWaitMs({ balancerWait }: BalancerOptions): number {
  return balancerWait === undefined ? DEFAULT_WAIT_MS : balancerWait / 1e6;
}

/** The ids of the nodes that a balancer asks whether they are ready. */
async function balancedNodes(client: Client): Promise<string[]> {
  const proxies = (await client.call("GET /creel/routes/proxies").catch(unlessOlderDaemon)) ?? [];
  return proxies.filter(({ HasBalancer }) => HasBalancer).map(({ NodeID }) => NodeID);
}

/** Whether a balancer sends traffic to the node, and to another one that can take it. */
export async function canBePaused(client: Client, nodeId: string): Promise<boolean> {
  const balanced = await balancedNodes(client);
  if (!balanced.includes(nodeId)) return false;
  const takesTraffic = (node: Node): boolean =>
    balanced.includes(node.ID) && node.Spec.Availability !== "drain" && !troubleOf(node);
  const ready = (await client.call("GET /nodes")).filter(takesTraffic).map(({ ID }) => ID);
  return ready.includes(nodeId) && ready.length > 1;
}

/** Has the node tell balancers to stay away for so long; 0 ends that. */
export async function pauseTraffic(client: Client, nodeId: string, ms: number): Promise<void> {
  const Seconds = Math.min(Math.ceil(ms / 1000), 86_400);
  await client.call("POST /creel/routes/pause", { body: { NodeID: nodeId, Seconds } });
}

/** If a balancer sends traffic to the node, turns it away and waits for it to notice. Then calls `drain`. */
export async function turnAwayBefore(
  client: Client,
  { ID: id, Description, Status }: Node,
  waitMs: number,
  say: (line: string) => void,
  drain: () => Promise<unknown>,
): Promise<void> {
  const isBalanced = waitMs > 0 && Status.State === "ready" && (await balancedNodes(client)).includes(id);
  if (!isBalanced) return void (await drain());
  const isPaused = await pauseTraffic(client, id, waitMs + SPARE_MS).then(
    () => true,
    (error: DaemonError) => {
      if (error.status !== 409) throw error;
      return false;
    },
  );
  // While a manager of an older release knows no pauses, only the drain turns the balancer away.
  if (!isPaused) await drain();
  say(`Waiting for the load balancer to notice that ${Description.Hostname} is not ready`);
  await sleep(client.clock, waitMs);
  if (!isPaused) return;
  await drain();
  await pauseTraffic(client, id, 0);
}
