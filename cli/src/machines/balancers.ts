// Gives a load balancer the time to notice that a node wants no more traffic.

import type { Node } from "@creel/shared/api/nodes";
import { sleep } from "@creel/shared/clock";
import type { Command } from "commander";
import type { DaemonError } from "../error.ts";
import { parseDuration } from "../options/values.ts";
import type { Client } from "../rest/client.ts";
import { troubleOf } from "./nodes.ts";

/** Three checks at the usual interval. */
export const DEFAULT_WAIT_MS = 30_000;
/** A longer wait renews its pause so often, so that the pause of an interrupted command ends soon. */
export const RENEW_MS = 30_000;
/** How long a pause lasts beyond its next renewal. */
export const SPARE_MS = 60_000;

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
  return balancerWait === undefined ? DEFAULT_WAIT_MS : balancerWait / 1e6;
}

/** The ids of the nodes that a balancer asks whether they are ready. */
export async function balancedNodes(client: Client): Promise<string[]> {
  const proxies = await client.call("GET /creel/routes/proxies");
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

/** Ends the pause that an interrupted command may have left. */
export async function resumeTraffic(client: Client, nodeId: string): Promise<void> {
  await pauseTraffic(client, nodeId, 0).catch((error: DaemonError) => {
    // A manager that is too old rules out pauses, but must not keep a node drained.
    if (![404, 409, 501].includes(error.status)) throw error;
  });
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
  const pauseFor = (left: number) => pauseTraffic(client, id, Math.min(left, RENEW_MS) + SPARE_MS);
  await pauseFor(waitMs);
  say(`Waiting for the load balancer to notice that ${Description.Hostname} is not ready`);
  for (let left = waitMs; left > 0; left -= RENEW_MS) {
    if (left < waitMs) await pauseFor(left);
    await sleep(client.clock, Math.min(left, RENEW_MS));
  }
  await drain();
  await pauseTraffic(client, id, 0);
}
