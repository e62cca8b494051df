// Takes a node out of an external load balancer, by failing its readiness check ("pausing" it) and waiting.

import type { Node } from "@creel/shared/api/nodes";
import { BALANCER_WAIT_MS } from "@creel/shared/api/procedures";
import type { Command } from "commander";
import { parseDuration } from "../options/values.ts";
import type { Client } from "../rest/client.ts";
import { nodeReadinessProblem } from "./nodes.ts";

/** Pauses are short and renewed at this interval, so that they expire soon after an interrupted command. */
const RENEW_MS = 30_000;
/** How long a pause lasts beyond its next renewal. */
const PAUSE_MARGIN_MS = 60_000;

export interface BalancerOptions {
  /** In nanoseconds. */
  balancerWait?: number;
}

export function balancerOption(command: Command): Command {
  return command.option(
    "--balancer-wait <duration>",
    "time to wait for an external load balancer to detect that a node is not ready (default: 30s)",
    parseDuration,
  );
}

export function balancerWaitMs({ balancerWait }: BalancerOptions): number {
  return balancerWait === undefined ? BALANCER_WAIT_MS : balancerWait / 1e6;
}

/** The ids of the nodes whose readiness a load balancer checks. */
async function balancedNodes(client: Client): Promise<string[]> {
  const proxies = await client.call("GET /creel/routes/proxies");
  return proxies.filter(({ HasBalancer }) => HasBalancer).map(({ NodeID }) => NodeID);
}

/** Whether a balancer sends traffic to the node, and to another one that can take it. */
export async function canBePaused(client: Client, nodeId: string): Promise<boolean> {
  const balanced = await balancedNodes(client);
  if (!balanced.includes(nodeId)) return false;
  const takesTraffic = (node: Node): boolean =>
    balanced.includes(node.ID) && node.Spec.Availability !== "drain" && !nodeReadinessProblem(node);
  const ready = (await client.call("GET /nodes")).filter(takesTraffic).map(({ ID }) => ID);
  return ready.includes(nodeId) && ready.length > 1;
}

/** Makes the node report not ready to load balancers for `ms`; 0 ends the pause. */
export async function pauseTraffic(client: Client, nodeId: string, ms: number): Promise<void> {
  const Seconds = Math.min(Math.ceil(ms / 1000), 86_400);
  await client.call("POST /creel/routes/pause", { body: { NodeID: nodeId, Seconds } });
}

/** Returns a function that keeps the node paused for as long as a polling loop calls it. */
export function pauseRenewer(client: Client, nodeId: string): () => Promise<void> {
  let renewAt = 0;
  return async () => {
    if (client.clock.now() < renewAt) return;
    await pauseTraffic(client, nodeId, RENEW_MS + PAUSE_MARGIN_MS);
    renewAt = client.clock.now() + RENEW_MS;
  };
}
