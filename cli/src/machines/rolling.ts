// The rolling restart that `cluster upgrade` and `cluster reboot` share: the checks and waits around each node's restart.
import { setTimeout as delay } from "node:timers/promises";
import type { Node } from "@creel/shared/api/nodes";
import { invalid, isCreelError } from "@creel/shared/errors";
import type { Command } from "commander";
import { parseDuration } from "../options/values.ts";
import type { Client } from "../rest/client.ts";
import { parseTarget, type SshTarget } from "../ssh/target.ts";
import {
  type BalancerOptions,
  balancerOption,
  balancerWaitMs,
  canBePaused,
  pauseRenewer,
  pauseTraffic,
} from "./balancers.ts";
import { type DnsWaitOptions, leaveDns } from "./dns.ts";
import type { Machine } from "./machine.ts";
import { nodeReadinessProblem, sshTargetOf } from "./nodes.ts";
import { type Report, waitUntilNoProblem } from "./progress.ts";
import { findRegression, neededMember, servicesOf } from "./services.ts";

/** A node must still be healthy after this delay, which lets the managers notice exited tasks. */
const SETTLE_MS = 3000;
const DEFAULT_TIMEOUT_MS = 5 * 60_000;

type Verb = "upgrade" | "reboot";

export interface RollingOptions extends BalancerOptions, DnsWaitOptions {
  /** In nanoseconds. */
  timeout?: number;
}

export interface NodeRestartContext {
  verb: Verb;
  options: RollingOptions;
  /** Another manager, if there is one. */
  cluster: Client;
  machine: Machine;
  /** Absent if creeld does not run. */
  nodeId: string | undefined;
  /** The version that the node must run afterwards. */
  version?: string;
  /** The ids of nodes that need not be ready, unless it is their turn. */
  absent?: string[];
  report: Report;
}

/** Adds the arguments and options that both commands have. */
export function rollingOptions(command: Command): Command {
  return balancerOption(command)
    .argument("[machine...]", "[USER@]HOST[:PORT] (default: all nodes, at their stored SSH addresses)")
    .option(
      "--timeout <duration>",
      "how long to wait for each node and its services to become healthy (default: 5m)",
      parseDuration,
    );
}

export const timeoutOf = ({ timeout }: RollingOptions): number =>
  timeout === undefined ? DEFAULT_TIMEOUT_MS : timeout / 1e6;

/** Workers go first and the leader last, so that there is one election. */
export const restartOrder = ({ ManagerStatus }: Node): number =>
  ManagerStatus?.Leader ? 2 : Number(Boolean(ManagerStatus));

/** The named machines, or else all nodes. */
export async function rollingTargets(
  verb: Verb,
  named: string[],
  context: { client: Client },
): Promise<SshTarget[]> {
  if (named.length > 0) return named.map(parseTarget);
  const nodes = await context.client.call("GET /nodes");
  const unknown = nodes.filter((node) => !sshTargetOf(node)).map(({ Description }) => Description.Hostname);
  if (unknown.length > 0)
    throw invalid(
      `no SSH address is stored for ${unknown.join(", ")}: list the machines, as in creel cluster ${verb} root@a root@b`,
    );
  return nodes.flatMap((node) => sshTargetOf(node) ?? []);
}

/** Calls `restart` once that is safe for the cluster, and waits until the node and all services recover. May return a warning. */
export async function restartNodeSafely(
  context: NodeRestartContext,
  restart: () => Promise<void>,
): Promise<string | undefined> {
  const { verb, cluster, nodeId, options, report } = context;
  if (!nodeId) return void (await restartNode(context, restart));
  await waitUntilSafeToRestart(context, nodeId);
  // the proxy keeps serving during an upgrade
  const dns = verb === "reboot" ? await leaveDns(cluster, nodeId, options, report) : undefined;
  // another node may have failed during that wait
  if (dns) await waitUntilSafeToRestart(context, nodeId, pauseRenewer(cluster, nodeId));
  const isBalanced = await canBePaused(cluster, nodeId);
  if (!dns && !isBalanced) return void (await restartNode(context, restart));
  const balancerMs = balancerWaitMs(options);
  const awaitBalancer = async (): Promise<void> => {
    if (!isBalanced) return;
    report("waiting for the load balancer");
    await delay(balancerMs);
  };
  // After a failure, the pause expires by itself.
  await pauseTraffic(cluster, nodeId, balancerMs + 2 * timeoutOf(options));
  await awaitBalancer();
  await restartNode(context, restart);
  await pauseTraffic(cluster, nodeId, 0);
  // The balancer must use this node again before the next node is paused.
  await awaitBalancer();
  return dns?.warning;
}

async function firstNodeProblem(cluster: Client, ignored: string[]): Promise<string | undefined> {
  const nodes = await cluster.call("GET /nodes");
  return nodes
    .filter(({ ID }) => !ignored.includes(ID))
    .map(nodeReadinessProblem)
    .find(Boolean);
}

/** Waits until the other nodes are ready, and this node runs no member of a service that is already missing one. */
async function waitUntilSafeToRestart(
  { verb, cluster, machine, options, report, absent = [] }: NodeRestartContext,
  nodeId: string,
  renewPause?: () => Promise<void>,
): Promise<void> {
  let shown: string | undefined;
  const memberProblem = async (): Promise<string | undefined> => {
    await renewPause?.();
    const text = neededMember(await servicesOf(cluster), nodeId);
    if (text && text !== shown) report(`waiting because ${text}`);
    shown = text;
    return text;
  };
  const describeStop = (problem: string): string =>
    `the ${verb} stopped before ${machine.name}, because ${problem}`;
  await waitUntilNoProblem(cluster, timeoutOf(options), memberProblem, describeStop);
  await waitUntilNoProblem(
    cluster,
    Math.min(timeoutOf(options), 30_000),
    () => firstNodeProblem(cluster, [...absent, nodeId]),
    (problem) => `${describeStop(problem)}: bring that node back or remove it, and run the command again`,
  );
}

async function restartNode(
  { verb, cluster, machine, version, options, report, absent = [] }: NodeRestartContext,
  restart: () => Promise<void>,
): Promise<void> {
  const before = await servicesOf(cluster);
  const { UnlockKey } = await cluster.call("GET /swarm/unlockkey");
  const describeStop = (problem: string): string =>
    `the ${verb} stopped at ${machine.name}; the remaining nodes are unchanged: ${problem}`;
  await restart().catch((error: unknown) => {
    throw isCreelError(error) ? invalid(describeStop(error.message), error) : error;
  });
  report("waiting for the node and its services");
  const findProblem = async (): Promise<string | undefined> => {
    const { ServerVersion, Swarm } = await machine.client.call("GET /info");
    if (version && ServerVersion !== version) return `it runs ${ServerVersion} instead of ${version}`;
    if (Swarm.LocalNodeState === "locked")
      await machine.client.call("POST /swarm/unlock", { body: { UnlockKey } });
    if (Swarm.LocalNodeState !== "active" || Swarm.Error)
      return `it is ${Swarm.LocalNodeState} in the cluster ${Swarm.Error ?? ""}`.trim();
    const ignored = absent.filter((id) => id !== Swarm.NodeID);
    return (await firstNodeProblem(cluster, ignored)) ?? findRegression(before, await servicesOf(cluster));
  };
  await waitUntilNoProblem(
    cluster,
    timeoutOf(options),
    async () => (await findProblem()) ?? (await delay(SETTLE_MS).then(findProblem)),
    describeStop,
  );
}
