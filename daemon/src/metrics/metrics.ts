import { setTimeout as delay } from "node:timers/promises";
import type { MetricsBackend } from "@creel/api";
import type { Manager } from "@creel/manager";
import { CreelError, messageOf } from "@creel/shared";
import { NodeState, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { EngineClient } from "@creel/worker";
import { collectDefaultMetrics, Gauge, Histogram, Registry } from "prom-client";
import type { ProxyMetrics } from "../proxy/responses.ts";
import { readConnections, readCounters } from "../usage/counters.ts";
import { addClusterMetrics } from "./cluster.ts";
import { addRouteMetrics } from "./routes.ts";
import { Scrape } from "./scrape.ts";
import { addConnectionMetrics, SlotMetrics } from "./slots.ts";
import { addUsageMetrics } from "./usage.ts";

const SCRAPE_MS = 5_000;
const LAG_PRECISION_MS = 10;
const CONTAINER_STATES = ["running", "paused", "stopped"] as const;

/** The sources of the metrics, which are read for each scrape. */
export interface MetricsSources {
  engine: EngineClient;
  /** This node's manager; undefined if the node is not a manager. */
  manager(): Manager | undefined;
  inSwarm(): boolean;
  proxy(): Promise<ProxyMetrics>;
  hostname(): string;
  dataRoot: string;
  version: string;
  commit: string;
}

/** A node's Prometheus metrics. Metrics that dockerd has too have dockerd's names. */
export class Metrics implements MetricsBackend {
  readonly #registry = new Registry();
  readonly #slots = new SlotMetrics();
  readonly #sources: MetricsSources;
  readonly #requests: Histogram;
  readonly #proposals: Histogram;
  #process: Promise<void> | undefined;
  /** The engine's storage driver; empty until the engine has responded. */
  #graphdriver = "";
  #counting: Promise<Map<string, number> | undefined> | undefined;

  constructor(sources: MetricsSources) {
    this.#sources = sources;
    const registers = [this.#registry];
    this.#requests = new Histogram({
      name: "creel_api_request_seconds",
      help: "API request duration",
      labelNames: ["method", "route", "status"],
      buckets: [0.001, 0.005, 0.02, 0.1, 0.5, 2, 10, 60],
      registers,
    });
    this.#proposals = new Histogram({
      name: "swarm_raft_transaction_latency_seconds",
      help: "Time from the proposal of a change to its being applied",
      buckets: [0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 10],
      registers,
    });
    this.#registerNodeGauges();
    this.#registerContainerGauges();
    this.#registerClusterGauges();
    this.#registerRaftGauges();
  }

  request(method: string, route: string, status: number, seconds: number): void {
    this.#requests.observe({ method, route, status: String(status) }, seconds);
  }

  /** Records the duration of a Raft proposal of this node's manager. */
  proposed(ms: number): void {
    this.#proposals.observe(ms / 1000);
  }

  async render(): Promise<{ contentType: string; text: string }> {
    this.#process ??= this.#startProcessMetrics();
    await this.#process;
    try {
      const [registered, scraped] = await Promise.all([this.#registry.metrics(), this.#scrape()]);
      // dockerd and prom-client have gauges ending in _total, a suffix allowed only for counters and untyped metrics
      const text = registered.replace(/^(# TYPE \w+_total) gauge$/gm, "$1 untyped") + scraped;
      return { contentType: this.#registry.contentType, text };
    } catch (error) {
      throw new CreelError(
        "internal",
        { message: `could not collect metrics: ${messageOf(error)}` },
        { cause: error },
      );
    }
  }

  /** Renders the metrics of dynamic objects, such as services, tasks and routes. */
  async #scrape(): Promise<string> {
    const { engine, hostname, dataRoot } = this.#sources;
    const scrape = new Scrape();
    const manager = this.#sources.manager();
    if (manager) addClusterMetrics(scrape, manager.monitor);
    // still serve the other metrics while the engine is unavailable
    const tasks = await readCounters(engine.containers, false).catch(() => []);
    addUsageMetrics(scrape, tasks, hostname(), dataRoot);
    addConnectionMetrics(scrape, tasks, await readConnections(engine.containers, tasks), hostname());
    const proxy = await this.#sources.proxy();
    addRouteMetrics(scrape, proxy.routes);
    this.#slots.add(scrape, tasks, proxy.tasks, hostname());
    return scrape.text();
  }

  /** Started by the first request: measuring the event loop's lag needs a timer, which costs an idle node CPU time. */
  async #startProcessMetrics(): Promise<void> {
    collectDefaultMetrics({ register: this.#registry, eventLoopMonitoringPrecision: LAG_PRECISION_MS });
    await delay(3 * LAG_PRECISION_MS);
  }

  #registerNodeGauges(): void {
    const { version, commit, engine } = this.#sources;
    this.#gauge(
      "engine_daemon_engine_info",
      "Version information",
      ["version", "commit", "graphdriver"],
      async (gauge) => {
        this.#graphdriver ||= await engine.engine.info({}, { timeoutMs: SCRAPE_MS }).then(
          ({ storageDriver }) => storageDriver,
          // the scrape continues if the engine does not respond
          () => "",
        );
        gauge.reset();
        gauge.set({ version, commit, graphdriver: this.#graphdriver }, 1);
      },
    );
    this.#gauge("swarm_node_info", "Whether this node is in a swarm", [], (gauge) =>
      gauge.set(this.#sources.inSwarm() ? 1 : 0),
    );
    this.#gauge("swarm_node_manager", "Whether this node is a manager", [], (gauge) =>
      gauge.set(this.#sources.manager() ? 1 : 0),
    );
  }

  #registerContainerGauges(): void {
    this.#gauge("creel_engine_up", "Whether creel-engine responded to this scrape", [], async (gauge) =>
      gauge.set((await this.#countContainers()) ? 1 : 0),
    );
    this.#gauge(
      "engine_daemon_container_states_containers",
      "Containers by state",
      ["state"],
      async (gauge) => {
        const counts = await this.#countContainers();
        gauge.reset();
        for (const [state, count] of counts ?? []) gauge.set({ state }, count);
      },
    );
  }

  /** Containers by state, listed once per scrape; undefined if the engine does not respond. */
  #countContainers(): Promise<Map<string, number> | undefined> {
    this.#counting ??= this.#sources.engine.containers
      .list({ all: true, labels: {} }, { timeoutMs: SCRAPE_MS })
      .then(
        ({ containers }) => {
          const counts = new Map<string, number>(CONTAINER_STATES.map((state) => [state, 0]));
          for (const { state } of containers) {
            const status = state?.status ?? "";
            const name = counts.has(status) ? status : "stopped";
            counts.set(name, counts.get(name)! + 1);
          }
          return counts;
        },
        // the scrape continues if the engine does not respond
        () => undefined,
      )
      .finally(() => {
        this.#counting = undefined;
      });
    return this.#counting;
  }

  #registerClusterGauges(): void {
    this.#managerGauge("swarm_manager_nodes", "Nodes by state", ["state"], (gauge, manager) => {
      tally(gauge, manager.view().nodes(), nodeStateNames, (node) => node.status?.state ?? 0);
    });
    this.#managerGauge("swarm_manager_tasks_total", "Tasks by state", ["state"], (gauge, manager) => {
      tally(gauge, manager.view().tasks(), taskStateNames, (task) => task.status?.state ?? 0);
    });
    this.#managerGauge("swarm_manager_services_total", "Services", [], (gauge, manager) =>
      gauge.set(manager.view().services().length),
    );
    this.#managerGauge("swarm_manager_networks_total", "Networks of the swarm", [], (gauge, manager) =>
      gauge.set(manager.view().networks().length),
    );
    this.#managerGauge("swarm_manager_leader", "Whether this manager is the leader", [], (gauge, manager) =>
      gauge.set(manager.leading ? 1 : 0),
    );
    this.#managerGauge("creel_loops_failing", "Failing control loops on the leader", [], (gauge, manager) =>
      gauge.set(manager.view().cluster().failingLoops.length),
    );
    this.#managerGauge("creel_dispatcher_sessions", "Agents with a session here", [], (gauge, manager) =>
      gauge.set(manager.metrics().sessions),
    );
  }

  #registerRaftGauges(): void {
    const metrics = {
      term: "Raft term",
      commit: "Raft commit index",
      applied: "Raft applied index",
      lastIndex: "Index of the last Raft log entry on this manager",
      snapshotIndex: "Index of the last snapshot",
    } as const;
    for (const [name, help] of Object.entries(metrics)) {
      const key = name as keyof typeof metrics;
      const snake = key.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
      this.#managerGauge(`creel_raft_${snake}`, help, [], (gauge, manager) =>
        gauge.set(manager.metrics().raft[key]),
      );
    }
    this.#managerGauge("creel_raft_voters", "Managers with a vote", [], (gauge, manager) =>
      gauge.set(manager.metrics().raft.voters.length),
    );
    this.#managerGauge(
      "creel_raft_disk_full",
      "Whether writes are blocked by a full disk",
      [],
      (gauge, manager) => gauge.set(manager.metrics().raft.diskFull ? 1 : 0),
    );
  }

  #managerGauge(
    name: string,
    help: string,
    labelNames: string[],
    read: (gauge: Gauge, manager: Manager) => void,
  ): void {
    this.#gauge(name, help, labelNames, (gauge) => {
      gauge.reset();
      const manager = this.#sources.manager();
      // workers omit managers' metrics
      if (manager) read(gauge, manager);
      else if (labelNames.length === 0) gauge.remove();
    });
  }

  #gauge(
    name: string,
    help: string,
    labelNames: string[],
    collect: (gauge: Gauge) => void | Promise<void>,
  ): void {
    new Gauge({
      name,
      help,
      labelNames,
      registers: [this.#registry],
      collect() {
        return collect(this);
      },
    });
  }
}

function tally<T>(gauge: Gauge, all: T[], names: Map<number, string>, stateOf: (object: T) => number): void {
  const counts = new Map<string, number>([...names.values()].map((name) => [name, 0]));
  for (const object of all) {
    const name = names.get(stateOf(object)) ?? "unknown";
    counts.set(name, (counts.get(name) ?? 0) + 1);
  }
  for (const [state, count] of counts) gauge.set({ state }, count);
}

function namesOf(states: Record<string, string | number>, prefix: string): Map<number, string> {
  return new Map(
    Object.entries(states)
      .filter(([name, value]) => name.startsWith(prefix) && Number(value) >= 0)
      .map(([name, value]) => [Number(value), name.slice(prefix.length).toLowerCase()]),
  );
}

const nodeStateNames = namesOf(NodeState, "NODE_STATE_");
const taskStateNames = namesOf(TaskState, "TASK_STATE_");
