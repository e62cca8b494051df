// The steps that `cluster create` and `node add` share. Each is idempotent, and derives the remaining work from the machine's
// state.

import type { BlockList } from "node:net";
import type { Node } from "@creel/shared/api/nodes";
import type { Info } from "@creel/shared/api/system";
import { invalid } from "@creel/shared/errors";
import type { Client } from "../rest/client.ts";
import { sshAddress } from "../ssh/address.ts";
import { SshError } from "../ssh/process.ts";
import { targetUrl } from "../ssh/target.ts";
import { CLUSTER_PORT, type ClusterPorts, candidatesOf, DATA_PATH_PORT, probe } from "./addresses.ts";
import { gatherFacts, type MachineFacts, unmetRequirement, waitForCloudInit } from "./facts.ts";
import { firewallCommands } from "./firewalls.ts";
import { install, prepareSystem } from "./install.ts";
import { type Machine, onAll, throwAll } from "./machine.ts";
import { changeNode, SSH_LABEL, STEP_MS, waitForNode } from "./nodes.ts";
import type { Package } from "./package.ts";
import { packageSource } from "./package-sources.ts";
import { type MachineLines, type Report, waitUntilNoProblem } from "./progress.ts";

/** Overlay networks reach a new node within seconds. */
const CONNECTIVITY_TIMEOUT_MS = 15_000;
const JOIN_MS = 60_000;
/** Every node of a Docker Swarm listens here. */
const SWARM_GOSSIP_PORT = 7946;

export interface JoiningMachine {
  machine: Machine;
  facts: MachineFacts;
  /** Absent until Creel is installed. */
  info?: Info;
  /** The package to install, if Creel is missing. */
  package?: Package;
  /** The addresses that it could use, best first. */
  candidates: string[];
  /** The port on which it will serve other nodes. */
  port: number;
}

export interface JoiningOptions extends ClusterPorts {
  package?: string[];
  subnet?: BlockList;
}

/** Whether the machine belongs to a cluster. */
export const isMember = ({ info }: JoiningMachine): boolean =>
  (info?.Swarm.LocalNodeState ?? "inactive") !== "inactive";

/** Checks all machines and selects their packages, without changing them. */
export async function examine(
  machines: Machine[],
  o: JoiningOptions,
  lines: MachineLines,
): Promise<JoiningMachine[]> {
  const all = await onAll(machines, (machine) =>
    lines.on(machine.name, (report) => examineOne(machine, o, report)),
  );
  const identity = ({ facts }: JoiningMachine): string => [facts.hostname, ...facts.addresses].join();
  throwAll(
    all.flatMap((each) => {
      const first = all.find((other) => identity(other) === identity(each))!;
      return first === each
        ? []
        : [`${first.machine.name} and ${each.machine.name} are the same machine: list it only once`];
    }),
  );
  const uninstalled = all.filter(({ facts }) => !facts.installed);
  if (uninstalled.length === 0) return all;
  const source = await packageSource(o.package);
  await onAll(uninstalled, async (each) => {
    const { name } = each.machine;
    each.package = await lines.on(name, (report) => source(name, each.facts, report));
  });
  return all;
}

async function examineOne(machine: Machine, o: JoiningOptions, report: Report): Promise<JoiningMachine> {
  report("checking");
  await waitForCloudInit(machine, () => report("waiting for cloud-init"));
  const facts = await gatherFacts(machine);
  const problem = unmetRequirement(machine.name, facts);
  if (problem) throw invalid(problem);
  const joining: JoiningMachine = { machine, facts, candidates: [], port: o.port ?? CLUSTER_PORT };
  if (facts.installed) joining.info = await settledInfo(machine, 30_000);
  if (isMember(joining)) return { ...joining, candidates: [joining.info!.Swarm.NodeAddr] };
  await checkPortsFree(joining, o);
  const candidates = candidatesOf(facts, await sshAddress(machine.target));
  joining.candidates = candidates.filter((address) => o.subnet?.check(address) ?? true);
  if (joining.candidates.length > 0) return joining;
  throw invalid(
    `${machine.name} has no IPv4 address${o.subnet ? " in the --subnet" : ""}: assign one that the other nodes can reach`,
  );
}

async function checkPortsFree(
  { machine, facts, port }: JoiningMachine,
  { dataPathPort = DATA_PATH_PORT }: ClusterPorts,
): Promise<void> {
  const own = `127.0.0.1:${port}`;
  const isTcpTaken = (await probe(machine, [own])).get(own) === "open";
  const hasSwarm = facts.udpPorts.includes(SWARM_GOSSIP_PORT);
  // Creel itself may still hold these ports just after leaving a cluster.
  const udp = [dataPathPort, dataPathPort + 1].find(
    (each) => facts.udpPorts.includes(each) && (hasSwarm || !facts.installed),
  );
  if (!isTcpTaken && !udp) return;
  const taken = [isTcpTaken && `${port}/tcp`, udp && `${udp}/udp`].filter(Boolean).join(" and ");
  const options = [isTcpTaken && `--port ${port + 100}`, udp && `--data-path-port ${dataPathPort + 100}`]
    .filter(Boolean)
    .join(" ");
  throw invalid(
    `${hasSwarm ? "Docker Swarm" : "another program"} uses ${taken} on ${machine.name}: to run Creel alongside it, ${udp ? "create the cluster with" : "add"} ${options}`,
  );
}

/** Waits until creeld is either active in a cluster or in none, and returns its info. */
async function settledInfo(machine: Machine, timeoutMs: number): Promise<Info> {
  let info: Info | undefined;
  const findProblem = async (): Promise<string | undefined> => {
    info = await machine.client.call("GET /info");
    const { LocalNodeState: state, Error: error } = info.Swarm;
    if (state === "locked") return `${machine.name} is a locked manager: run creel swarm unlock there`;
    if (state === "active" || state === "inactive") return undefined;
    return `${machine.name} belongs to a cluster, but is not active in it (${error || state}): fix that, or run creel swarm leave --force there`;
  };
  await waitUntilNoProblem(machine.client, timeoutMs, findProblem, (problem) => problem);
  return info!;
}

/** Throws for the machines that belong to a cluster and are not among `nodes`. */
export function refuseForeignNodes(all: JoiningMachine[], nodes: Node[]): void {
  throwAll(
    all
      .filter((each) => isMember(each) && !nodes.some(({ ID }) => ID === each.info!.Swarm.NodeID))
      .map(
        ({ machine }) =>
          `${machine.name} belongs to another cluster: retire it from that one, or run creel swarm leave there`,
      ),
  );
}

/** Installs Creel in parallel on the machines that lack it, and prepares all of them. Returns warnings. */
export async function installAll(all: JoiningMachine[], lines: MachineLines): Promise<string[]> {
  const warnings = await onAll(all, (each) =>
    lines.on(each.machine.name, async (report) => {
      const { machine, facts } = each;
      if (each.package) await install(machine, facts, each.package, report);
      report("preparing the system");
      const warnings = await prepareSystem(machine, facts);
      report("waiting for creeld");
      each.info = await settledInfo(machine, STEP_MS);
      report(`Creel ${each.info.ServerVersion} ${each.package ? "is installed" : "was already installed"}`);
      return warnings;
    }),
  );
  return warnings.flat();
}

/**
 * Joins a machine as a worker, and returns its node id. The node stays paused until its connectivity to the other nodes is
 * verified, and is removed again if that fails.
 */
export async function join(cluster: Client, joining: JoiningMachine, report: Report): Promise<string> {
  const { machine } = joining;
  report("joining");
  if (!isMember(joining)) await requestJoin(cluster, joining);
  const id = (await settledInfo(machine, STEP_MS)).Swarm.NodeID;
  const { Spec } = await cluster.call("GET /nodes/:id", { params: { id } });
  const isNew = Spec.Availability === "pause" && !Spec.Labels?.[SSH_LABEL];
  try {
    await waitForNode(cluster, id, machine.name);
    report("testing connectivity to other nodes");
    if (isNew) await verifyConnectivity(cluster, id, joining);
  } catch (error) {
    if (!isNew || error instanceof SshError) throw error;
    await machine.client.call("POST /swarm/leave", { query: { force: true } });
    await cluster.call("DELETE /nodes/:id", { params: { id }, query: { force: true } });
    throw error;
  }
  const Labels = { [SSH_LABEL]: targetUrl(machine.target) };
  await changeNode(cluster, id, { Labels, ...(isNew && { Availability: "active" }) });
  return id;
}

/** The `ADDRESS:PORT` of each reachable manager. */
export function managerAddresses(nodes: Node[]): string[] {
  return nodes.flatMap(({ ManagerStatus: status }) =>
    status?.Reachability === "reachable" ? [status.Addr] : [],
  );
}

async function requestJoin(cluster: Client, { machine, candidates, port }: JoiningMachine): Promise<void> {
  const { JoinTokens } = await cluster.call("GET /swarm");
  if (Date.parse(JoinTokens.WorkerExpiresAt ?? "") < Date.now())
    throw invalid(
      `${machine.name} cannot join because the token has expired: run creel swarm join-token --rotate worker`,
    );
  const request = {
    ListenAddr: `0.0.0.0:${port}`,
    AdvertiseAddr: candidates[0],
    FollowAddress: true,
    RemoteAddrs: managerAddresses(await cluster.call("GET /nodes")),
    JoinToken: JoinTokens.Worker,
    Availability: "pause",
  };
  const attempt = async (): Promise<undefined> => {
    const { Swarm } = await machine.client.call("GET /info");
    if (Swarm.LocalNodeState === "inactive") await machine.client.call("POST /swarm/join", { body: request });
  };
  await waitUntilNoProblem(cluster, JOIN_MS, attempt, (problem) => `${machine.name} cannot join: ${problem}`);
}

async function verifyConnectivity(cluster: Client, id: string, joining: JoiningMachine): Promise<void> {
  const { machine, port } = joining;
  const attempt = (): Promise<void> =>
    waitUntilNoProblem(
      cluster,
      CONNECTIVITY_TIMEOUT_MS,
      () => findConnectivityFailure(cluster, id),
      (problem) => `${machine.name} has not joined, because ${problem}`,
    );
  const throwWithFirewallAdvice = async (error: Error): Promise<never> => {
    if (error instanceof SshError) throw error;
    const others = (await cluster.call("GET /nodes")).filter(({ ID }) => ID !== id);
    const { DataPathPort: dataPathPort } = await cluster.call("GET /swarm");
    throw invalid(error.message + (await firewallCommands([joining], others, { port, dataPathPort })));
  };
  await attempt().catch(throwWithFirewallAdvice);
}

/** Describes the first connectivity failure between a node and the others. */
async function findConnectivityFailure(cluster: Client, id: string): Promise<string | undefined> {
  const { Nodes } = await cluster.call("POST /creel/paths");
  const own = Nodes.find(({ ID }) => ID === id);
  if (own?.Error) return `the managers cannot reach it at ${own.Addr}/tcp: open this port to all nodes`;
  for (const from of Nodes)
    for (const { To, Connects, Overlay } of from.Paths) {
      const to = Nodes.find(({ ID }) => ID === To);
      // Ignore nodes that are down, and pairs without this node.
      if (!to || to.Error || (from !== own && to !== own)) continue;
      if (!Connects) return `${from.Hostname} cannot reach ${to.Addr}/tcp: open this port to all nodes`;
      if (Overlay?.Passed === 0 && !Overlay.PingsDropped)
        return `${from.Hostname} gets no response from ${to.DataPath}/udp: open this UDP port on all nodes`;
    }
  return undefined;
}

/** Makes a worker a manager. */
export async function promote(cluster: Client, id: string, name: string): Promise<void> {
  await changeNode(cluster, id, { Role: "manager" });
  await waitForNode(cluster, id, name);
}
