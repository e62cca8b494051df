import assert from "node:assert/strict";
import { existsSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import { nodesBy } from "../faults/faults.ts";
import { balancerOf, virtualAddressesOf } from "./balancer.ts";
import { findLeaks } from "./host-leaks.ts";

const TIMEOUT_MS = 40_000;
/** Limit on containers per node whose own rules are checked: each takes a process. */
const MAX_RULE_CHECKS = 6;

interface File {
  File?: { Name: string };
}
interface Task {
  ID: string;
  ServiceID: string;
  NodeID?: string;
  DesiredState: string;
  Spec: {
    ContainerSpec: { Mounts?: { Target: string }[] | null; Secrets?: File[] | null; Configs?: File[] | null };
  };
  Status: { State: string; Err?: string; ContainerStatus?: { ContainerID: string; PID: number } };
  NetworksAttachments: { Network: { ID: string; Spec: { Ingress?: boolean } }; Addresses: string[] }[];
}
interface Service {
  ID: string;
  Endpoint: {
    Ports?: { Protocol: string; PublishedPort: number; TargetPort: number; PublishMode: string }[];
    VirtualIPs?: { NetworkID: string; Addr: string }[];
  };
}
interface Container {
  Id: string;
  State: string;
  Labels: Record<string, string>;
}

/** The cluster's state as one manager reports it. */
interface ClusterState {
  tasks: Task[];
  services: Service[];
  /** Host name → node id, of the nodes that answer. */
  nodes: Map<string, string>;
}

async function fetchClusterState(lab: Lab, via: string): Promise<ClusterState> {
  const rest = lab.rest(via);
  const [tasks, services, nodes] = await Promise.all([
    rest.get<Task[]>("/tasks"),
    rest.get<Service[]>("/services"),
    nodesBy(lab, via),
  ]);
  const ready = [...nodes].filter(([, { Status }]) => Status.State === "ready");
  return { tasks, services, nodes: new Map(ready.map(([name, { ID }]) => [name, ID])) };
}

const isRunning = ({ DesiredState, Status }: Task) =>
  ["running", "complete"].includes(DesiredState) && Status.State === "running" && !Status.Err;
const withoutPrefix = (address: string) => address.replace(/\/\d+$/, "");

function addressOn(task: Task, network: (network: Task["NetworksAttachments"][0]["Network"]) => boolean) {
  const found = task.NetworksAttachments.find((each) => network(each.Network));
  return found && withoutPrefix(found.Addresses[0]!);
}

/** The backend addresses of published ports, by `port/protocol`. */
function publishedPorts({ services, tasks }: ClusterState): Map<string, string[]> {
  const expected = new Map<string, string[]>();
  for (const { ID, Endpoint } of services) {
    const backends = tasks
      .filter((task) => task.ServiceID === ID && isRunning(task))
      .flatMap((task) => addressOn(task, ({ Spec }) => Spec.Ingress === true) ?? []);
    for (const port of Endpoint.Ports ?? []) {
      if (port.PublishMode === "host" || backends.length === 0) continue;
      const backendAddresses = backends.map((address) => `${address}:${port.TargetPort}`);
      const name = `${port.PublishedPort}/${port.Protocol}`;
      expected.set(name, [...(expected.get(name) ?? []), ...backendAddresses].sort());
    }
  }
  return expected;
}

/** The backend addresses of each virtual IP on a task's networks. */
function virtualAddresses({ services, tasks }: ClusterState, task: Task): Map<string, string[]> {
  const networks = new Set(task.NetworksAttachments.map(({ Network }) => Network.ID));
  const expected = new Map<string, string[]>();
  for (const { ID, Endpoint } of services) {
    for (const { NetworkID, Addr } of Endpoint.VirtualIPs ?? []) {
      if (!networks.has(NetworkID)) continue;
      const backendAddresses = tasks
        .filter((other) => other.ServiceID === ID && isRunning(other))
        .flatMap((other) => addressOn(other, (network) => network.ID === NetworkID) ?? []);
      if (backendAddresses.length > 0) expected.set(withoutPrefix(Addr), backendAddresses.sort());
    }
  }
  return expected;
}

/** A process on a node. */
class Process {
  readonly proc: string;
  constructor(lab: Lab, node: string, pid: number) {
    this.proc = `/proc/${lab.node(node).pid}/root/proc/${pid}`;
  }
  get exists(): boolean {
    return existsSync(this.proc);
  }
  cgroups(): string {
    return readFileSync(join(this.proc, "cgroup"), "utf8");
  }
  addresses(): Set<string> {
    const trie = readFileSync(join(this.proc, "net/fib_trie"), "utf8");
    return new Set([...trie.matchAll(/(\d+\.\d+\.\d+\.\d+)\n\s+\/32 host LOCAL/g)].map((match) => match[1]!));
  }
  /** Mount point → file system type. */
  mounts(): Map<string, string> {
    const lines = readFileSync(join(this.proc, "mountinfo"), "utf8").trim().split("\n");
    return new Map(
      lines.map((line) => [line.split(" ")[4]!, line.slice(line.indexOf(" - ") + 3).split(" ")[0]]),
    );
  }
  has(path: string): boolean {
    return statSync(join(this.proc, "root", path), { throwIfNoEntry: false }) !== undefined;
  }
}

/** Parts of a running task that do not exist on its node. */
function missingParts(lab: Lab, node: string, task: Task, containers: Container[]): string[] {
  const { ContainerID = "", PID = 0 } = task.Status.ContainerStatus ?? {};
  const container = containers.find(({ Id }) => Id === ContainerID);
  if (container?.State !== "running")
    return [`container ${ContainerID} is ${container?.State ?? "not there"}`];
  const process = new Process(lab, node, PID);
  if (!process.exists) return [`process ${PID} is not there`];
  const found: string[] = [];
  if (!process.cgroups().includes(ContainerID)) found.push(`process ${PID} is in no cgroup of its container`);
  const addresses = process.addresses();
  for (const address of task.NetworksAttachments.flatMap(({ Addresses }) => Addresses.map(withoutPrefix)))
    if (!addresses.has(address)) found.push(`address ${address} is not in its network namespace`);
  const mounts = process.mounts();
  const { Mounts, Secrets, Configs } = task.Spec.ContainerSpec;
  for (const { Target } of Mounts ?? [])
    if (!mounts.has(Target)) found.push(`nothing is mounted at ${Target}`);
  for (const { File } of Secrets ?? []) {
    const path = File && (File.Name.startsWith("/") ? File.Name : `/run/secrets/${File.Name}`);
    if (path === undefined) continue;
    const on = [...mounts].filter(([point]) => path === point || path.startsWith(`${point}/`)).at(-1);
    if (!process.has(path)) found.push(`secret ${path} is not there`);
    else if (on?.[1] !== "tmpfs") found.push(`secret ${path} is on ${on?.[1]} (${on?.[0]}), no tmpfs`);
  }
  for (const { File } of Configs ?? [])
    if (File && !process.has(File.Name)) found.push(`config ${File.Name} is not there`);
  return found;
}

function compare(what: string, found: Map<string, string[]>, expected: Map<string, string[]>): string[] {
  const keys = new Set([...found.keys(), ...expected.keys()]);
  return [...keys].flatMap((key) => {
    const [is, should] = [found.get(key)?.join(" ") ?? "", expected.get(key)?.join(" ") ?? ""];
    return is === should ? [] : [`${what} ${key} leads to [${is}] instead of [${should}]`];
  });
}

async function differencesOn(lab: Lab, node: string, cluster: ClusterState): Promise<string[]> {
  const id = cluster.nodes.get(node);
  const containers = await lab.rest(node).get<Container[]>("/containers/json?all=1");
  const running = cluster.tasks.filter((task) => task.NodeID === id && isRunning(task));
  const found = running.flatMap((task) =>
    missingParts(lab, node, task, containers).map((what) => `task ${task.ID}: ${what}`),
  );
  const known = new Set(cluster.tasks.filter(({ NodeID }) => NodeID === id).map(({ ID }) => ID));
  for (const { Id, Labels, State } of containers) {
    const task = Labels["com.docker.swarm.task.id"];
    if (task !== undefined && State === "running" && !known.has(task))
      found.push(`container ${Id} runs for task ${task}, which the cluster does not have`);
  }
  found.push(...compare("published port", balancerOf(lab, node), publishedPorts(cluster)));
  for (const task of running.slice(0, MAX_RULE_CHECKS)) {
    const pid = task.Status.ContainerStatus?.PID ?? 0;
    const rules = virtualAddressesOf(
      lab,
      node,
      pid,
      task.NetworksAttachments.map(({ Network }) => Network.ID),
    );
    found.push(...compare(`task ${task.ID}: address`, rules, virtualAddresses(cluster, task)));
  }
  return [...found.map((what) => `${node}: ${what}`), ...(await findLeaks(lab, node))];
}

/** Differences between the API's state and the nodes at this moment. */
export async function differences(lab: Lab, via: string): Promise<string[]> {
  const cluster = await fetchClusterState(lab, via);
  const nodes = [...cluster.nodes.keys()];
  return (await Promise.all(nodes.map((node) => differencesOn(lab, node, cluster)))).flat();
}

/**
 * Asserts that the API's state agrees with the nodes: each running task has its process, cgroup, addresses, mounts,
 * secrets and configs; no container belongs to an unknown task; published ports and virtual addresses have the
 * right backends; no resource is unknown to its daemon. Only differences that persist for a few seconds count, to
 * allow for changes in progress. `via`: the manager that is queried.
 */
export async function audit(lab: Lab, via = lab.nodes[0]!.name): Promise<void> {
  const findDifferences = () =>
    differences(lab, via).catch((error: Error) => [`the check failed: ${error.message}`]);
  const end = Date.now() + TIMEOUT_MS;
  let persistent = await findDifferences();
  while (persistent.length > 0) {
    if (Date.now() > end) assert.deepEqual(persistent, []);
    await delay(300);
    const found = new Set(await findDifferences());
    persistent = persistent.filter((what) => found.has(what));
  }
}
