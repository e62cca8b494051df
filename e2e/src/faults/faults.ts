import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { requestWhoami, type Target } from "../../../tools/src/demo/requests.ts";
import type { TaskView } from "../../../tools/src/demo/service.ts";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import type { RestError } from "../../../tools/src/rest.ts";
import { docker } from "../clients/cli.ts";
import { loadTestImages } from "../images/images.ts";
import { until } from "../wait.ts";

/** A node's programs that are restarted when they are killed. */
export type Program = "creeld" | "engine" | "watchdog" | "leases";

/**
 * Makes the cluster detect a lost node within seconds. On a busy machine, it may then mistake a slow node for a
 * lost one.
 */
export async function shortenHeartbeat(lab: Lab): Promise<void> {
  await docker(lab).ok("swarm", "update", "--dispatcher-heartbeat", "1s");
}

/** Loads the test images, and shortens the heartbeat. */
export async function prepare(lab: Lab): Promise<void> {
  await loadTestImages(lab);
  await shortenHeartbeat(lab);
}

/** Prepares the cluster and starts `web`: four replicas, published on `port`, restarted quickly. */
export async function serveWeb(lab: Lab, port: number): Promise<void> {
  await prepare(lab);
  const options = ["--replicas", "4", "-p", `${port}:8080`, "--restart-delay", "500ms"];
  await docker(lab).ok("service", "create", "-q", "--name", "web", ...options, "whoami");
}

/** The file with the process id of a node's program. */
export function programFile(lab: Lab, node: string, program: Program): string {
  return join(lab.dir, node, program === "creeld" ? "creeld.pid" : `run/${program}.pid`);
}

/** The process id of a node's program, as its host sees it. */
export function pidOf(lab: Lab, node: string, program: Program): number {
  return Number(readFileSync(programFile(lab, node, program), "utf8"));
}

/** Sends SIGKILL to processes of a host, in this order. */
export function killNow(lab: Lab, node: string, ...pids: number[]): void {
  const { code, stderr } = lab.exec(node, ["kill", "-9", ...pids.map(String)]);
  assert.equal(code, 0, stderr);
}

/** Kills a node's program and waits until its replacement answers. */
export async function killProgram(
  lab: Lab,
  node: string,
  program: Program,
  ...also: number[]
): Promise<void> {
  const before = pidOf(lab, node, program);
  killNow(lab, node, before, ...also);
  await until(`another ${program} on ${node}`, async () => {
    const now = pidOf(lab, node, program);
    return now !== before && lab.exec(node, ["kill", "-0", String(now)]).code === 0;
  });
  await until(`${node}'s engine answers`, () => lab.rest(node).get("/containers/json"));
}

/** The process id of each running container of a node, by the container's name. */
export async function processIds(lab: Lab, node: string): Promise<Map<string, number>> {
  const rest = lab.rest(node);
  const found = new Map<string, number>();
  for (const { Id } of await rest.get<{ Id: string }[]>("/containers/json")) {
    const view = await rest
      .get<{ Name: string; State: { Pid: number } }>(`/containers/${Id}/json`)
      .catch((error: RestError) => {
        if (error.status !== 404) throw error;
      });
    if (view) found.set(view.Name, view.State.Pid);
  }
  return new Map([...found].sort());
}

/** A task with its addresses. */
export interface ClusterTask extends TaskView {
  NetworksAttachments: { Network: { Spec: { Name: string } }; Addresses: string[] }[];
}

/** The running tasks of the cluster or of one service, except those that are being stopped. */
export async function runningTasks(lab: Lab, via: string, service?: string): Promise<ClusterTask[]> {
  const filters = { "desired-state": ["running"], ...(service && { service: [service] }) };
  const tasks = await lab
    .rest(via)
    .call<ClusterTask[]>(
      "GET",
      `/tasks?filters=${encodeURIComponent(JSON.stringify(filters))}`,
      undefined,
      3000,
    );
  return tasks.filter((task) => task.Status.State === "running");
}

/** The ids of tasks, sorted. */
export function ids(tasks: { ID: string }[]): string[] {
  return tasks.map(({ ID }) => ID).sort();
}

interface NodeView {
  ID: string;
  Spec: { Role: string };
  Description: { Hostname: string };
  Status: { State: string; Message?: string };
  ManagerStatus?: { Leader?: boolean; Reachability: string };
}

/** The cluster's nodes by host name, as the node `via` reports them. */
export async function nodesBy(lab: Lab, via: string): Promise<Map<string, NodeView>> {
  const nodes = await lab.rest(via).call<NodeView[]>("GET", "/nodes", undefined, 3000);
  return new Map(nodes.map((node) => [node.Description.Hostname, node]));
}

/** Resolves when the cluster reports this state for the node. */
export async function nodeState(
  lab: Lab,
  via: string,
  node: string,
  state: string,
  within?: number,
): Promise<void> {
  await until(
    `${node} ${state}`,
    async () => (await nodesBy(lab, via)).get(node)?.Status.State === state,
    within,
  );
}

/** Removes a node that has left the cluster. Uses its id, since another node with its name may have joined. */
export async function removeLeft(lab: Lab, via: string, node: string): Promise<void> {
  const gone = await until(`${node}, which has left, is down`, async () => {
    const nodes = await lab.rest(via).get<NodeView[]>("/nodes");
    return nodes.find(({ Description, Status }) => Description.Hostname === node && Status.State === "down");
  });
  await docker(lab, via).ok("node", "rm", gone.ID);
}

/** The leader's host name as `via` reports it; undefined if there is no leader. */
export async function leader(lab: Lab, via: string): Promise<string | undefined> {
  for (const [name, node] of await nodesBy(lab, via)) if (node.ManagerStatus?.Leader) return name;
  return undefined;
}

/** Resolves when `via` reports a leader other than `old`. */
export async function anotherLeader(lab: Lab, via: string, old: string): Promise<void> {
  await until("another leader", async () => {
    const now = await leader(lab, via);
    return now !== undefined && now !== old;
  });
}

/** Sends requests to the hosts in turn until it is stopped, and records failures. */
export class Traffic {
  readonly failures: { at: number; host: string; why: string }[] = [];
  total = 0;
  readonly #done: Promise<void>;
  #stopped = false;

  /** A request without a response within `timeoutMs` counts as failed. */
  constructor(hosts: Target[], port: number, pauseMs = 20, timeoutMs = 10_000) {
    this.#done = this.#run(hosts, port, pauseMs, timeoutMs);
  }

  /** Stops sending, and resolves when all requests have ended. */
  async stop(): Promise<this> {
    this.#stopped = true;
    await this.#done;
    return this;
  }

  /** From the first failed request to the last, in milliseconds; 0 when none failed. */
  get failedFor(): number {
    const times = this.failures.map(({ at }) => at);
    return times.length === 0 ? 0 : Math.max(...times) - Math.min(...times);
  }

  async #run(hosts: Target[], port: number, pauseMs: number, timeoutMs: number): Promise<void> {
    const open = new Set<Promise<void>>();
    for (let turn = 0; !this.#stopped; turn++) {
      const host = hosts[turn % hosts.length]!;
      const at = Date.now();
      this.total++;
      const request: Promise<void> = requestWhoami(host.address, port, timeoutMs).then(
        () => {},
        (error: Error) => void this.failures.push({ at, host: host.name, why: error.message }),
      );
      open.add(request);
      void request.then(() => open.delete(request));
      if (open.size >= 50) await Promise.race(open);
      await new Promise((resolve) => setTimeout(resolve, pauseMs));
    }
    await Promise.all(open);
  }
}

/** Runs `work`; returns its duration in milliseconds. */
export async function timed(work: () => Promise<unknown>): Promise<number> {
  const startedAt = performance.now();
  await work();
  return performance.now() - startedAt;
}

/** Prints a measurement below the test's name. */
export function note(text: string): void {
  console.log(`        ${text}`);
}

/** `1.23 s` */
export function seconds(ms: number): string {
  return `${(ms / 1000).toFixed(2)} s`;
}
