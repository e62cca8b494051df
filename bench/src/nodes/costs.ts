// What ordinary events cost the leader and the workers of one cluster.
import { setTimeout as delay } from "node:timers/promises";
import { leader } from "../../../e2e/src/faults/faults.ts";
import { takeOffline } from "../../../e2e/src/lab/offline.ts";
import { until } from "../../../e2e/src/wait.ts";
import { whoamiImage } from "../../../tools/src/image.ts";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import { shareProcessors } from "../../../tools/src/lab/shares.ts";
import type { Rest } from "../../../tools/src/rest.ts";
import { type Task, tasksOf } from "../cluster.ts";
import { median } from "../measure.ts";
import { CREELD, cpuOf, processesOf, totalOf, waitOf } from "../processes.ts";

/** The first nodes of the lab. */
export const MANAGERS = 3;
const DAEMONS = /creeld|creel-engine/;
const IDLE_MS = 20_000;
/** Longer than nodes keep the connections by which they have fetched an image. */
const SETTLE_MS = 10_000;
const LIMIT_MS = 120_000;
const POLL_MS = 500;
const REPLICAS_PER_NODE = 2;
/** An update replaces this share of the tasks at a time, so that it has as many steps in every cluster. */
const UPDATE_SHARE = 0.2;
const SINGLE_CHANGES = 5;

/** Processor time of creeld and creel-engine in milliseconds, and the seconds that have passed. */
export interface Cost {
  leader: number;
  /** The mean of all workers. */
  worker: number;
  /** Seconds for which the leader's creeld has waited for a processor, as all nodes share this machine's. */
  leaderWait: number;
  seconds: number;
}

/** The costs of one cluster. */
export interface Costs {
  global: Cost;
  update: Cost;
  lostNode: Cost;
  idle: Cost;
  /** What the leader sends to a worker when a service gets one more task. */
  bytesOfChange: number;
  /** The longest that a manager has taken to list a service's tasks, in seconds. */
  slowestAnswer: number;
}

interface Service {
  Version: { Index: number };
  Spec: { TaskTemplate: { ForceUpdate: number }; Mode: object };
}

/** Runs all events on a new cluster, of which the last node is lost. */
export async function costsOf(lab: Lab, log: (line: string) => void): Promise<Costs> {
  takeOffline(lab);
  shareProcessors(lab, MANAGERS);
  const names = lab.nodes.map(({ name }) => name);
  const leaderName = (await leader(lab, "node1")) ?? "node1";
  // Asking costs processor time, so a manager is asked that is not measured.
  const services = new Services(lab.rest(leaderName === "node2" ? "node3" : "node2"));
  const [lost = "", ...workers] = names.slice(MANAGERS).reverse();
  const daemons = (name: string) => processesOf(lab.node(name).pid, DAEMONS);
  const [ofLeader, ofWorkers] = [daemons(leaderName), workers.flatMap(daemons)];
  const creeld = ofLeader.filter(({ command }) => CREELD.test(command));

  async function costOf(event: string, work: () => Promise<unknown>): Promise<Cost> {
    const read = (): Cost => ({
      leader: 1000 * totalOf(ofLeader, cpuOf),
      worker: (1000 * totalOf(ofWorkers, cpuOf)) / workers.length,
      leaderWait: totalOf(creeld, waitOf),
      seconds: performance.now() / 1000,
    });
    log(`${names.length} nodes: ${event}`);
    const before = read();
    await work();
    const after = read();
    if ((await leader(lab, leaderName)) !== leaderName)
      throw new Error(`${event}: another manager leads now`);
    const cost: Cost = {
      leader: after.leader - before.leader,
      worker: after.worker - before.worker,
      leaderWait: after.leaderWait - before.leaderWait,
      seconds: after.seconds - before.seconds,
    };
    log(
      Object.entries(cost)
        .map(([name, value]) => `${name} ${value.toFixed(1)}`)
        .join(", "),
    );
    return cost;
  }

  await lab.rest(leaderName).post("/images/load", await whoamiImage());
  await lab.rest(leaderName).post("/networks/create", { Name: "app", Driver: "overlay" });
  const parallelism = Math.ceil(names.length * UPDATE_SHARE);
  const global = await costOf("a global service", async () => {
    await services.create("agent", { Global: {} }, 8080, parallelism);
    await services.running("agent", names.length);
  });

  const old = await services.running("agent", names.length);
  const update = await costOf("its update", async () => {
    await services.change("agent", ({ TaskTemplate }) => TaskTemplate.ForceUpdate++);
    await services.running("agent", names.length, ({ ID }) => !old.some((task) => task.ID === ID));
  });

  log(`${names.length} nodes: single changes`);
  let replicas = names.length * REPLICAS_PER_NODE;
  await services.create("web", { Replicated: { Replicas: replicas } }, 8081, parallelism);
  await services.running("web", replicas);
  const before = bytesSentBy(lab, leaderName);
  for (let i = 0; i < SINGLE_CHANGES; i++) {
    const Mode = { Replicated: { Replicas: ++replicas } };
    await services.change("web", (spec) => Object.assign(spec, { Mode }));
    await services.running("web", replicas);
  }
  const after = bytesSentBy(lab, leaderName);
  const addresses = [lost, ...workers].map((name) => lab.node(name).address);
  const sent = addresses.map((address) => (after.get(address) ?? 0) - (before.get(address) ?? 0));

  const { Swarm } = await lab.rest(lost).get<{ Swarm: { NodeID: string } }>("/info");
  const lostNode = await costOf("a lost node", async () => {
    await lab.kill(lost);
    await services.running("web", replicas, ({ NodeID }) => NodeID !== Swarm.NodeID);
  });

  await delay(SETTLE_MS);
  const idle = await costOf("idle", () => delay(IDLE_MS));
  const bytesOfChange = median(sent) / SINGLE_CHANGES;
  return { global, update, lostNode, idle, bytesOfChange, slowestAnswer: services.slowestAnswer };
}

/** Services of whoami with a network and a published port, by one manager. */
class Services {
  slowestAnswer = 0;
  readonly #rest: Rest;

  constructor(rest: Rest) {
    this.#rest = rest;
  }

  async create(Name: string, Mode: object, PublishedPort: number, Parallelism: number): Promise<void> {
    await this.#rest.post("/services/create", {
      Name,
      Mode,
      TaskTemplate: { ContainerSpec: { Image: "whoami:latest" }, Networks: [{ Target: "app" }] },
      UpdateConfig: { Parallelism },
      EndpointSpec: { Ports: [{ Protocol: "tcp", TargetPort: 8080, PublishedPort }] },
    });
  }

  async change(name: string, edit: (spec: Service["Spec"]) => unknown): Promise<void> {
    const { Version, Spec } = await this.#rest.get<Service>(`/services/${name}`);
    edit(Spec);
    await this.#rest.post(`/services/${name}/update?version=${Version.Index}`, Spec);
  }

  /** Waits until so many of the service's tasks run and pass the test. */
  running(name: string, count: number, counts: (task: Task) => boolean = () => true): Promise<Task[]> {
    const check = async (): Promise<Task[] | false> => {
      const asked = performance.now();
      const tasks = await tasksOf(this.#rest, name).finally(() => {
        this.slowestAnswer = Math.max(this.slowestAnswer, (performance.now() - asked) / 1000);
      });
      const running = tasks.filter((task) => task.Status.State === "running" && counts(task));
      return running.length === count && running;
    };
    return until(`${count} tasks of ${name}`, check, LIMIT_MS, POLL_MS);
  }
}

/** What a manager has sent on the open connections to its port, by the address of the other node. */
function bytesSentBy(lab: Lab, manager: string): Map<string, number> {
  const { stdout } = lab.exec(manager, ["ss", "-HOtin", "state", "established", "sport", "=", ":2377"]);
  const sent = new Map<string, number>();
  for (const [, address = "", bytes] of stdout.matchAll(/:2377\s+\S*?([\d.]+)\]?:\d+\s.*bytes_sent:(\d+)/g))
    sent.set(address, (sent.get(address) ?? 0) + Number(bytes));
  if (sent.size === 0) throw new Error(`ss shows no connections to ${manager}`);
  return sent;
}
