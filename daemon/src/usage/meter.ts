import { type Clock, type Logger, type Millis, messageOf, Semaphore, sleep, unary } from "@creel/shared";
import type { ResponseMetrics } from "@creel/shared/api/http-routes";
import { NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import {
  type CurrentUsage,
  type HistoryReply,
  type HistoryRequest,
  type NodeUsageServer,
  NodeUsageService,
} from "@creel/shared/gen/cluster/v1/usage.ts";
import type { NodeServer } from "@creel/shared/tls";
import { PLOTTED } from "@creel/shared/usage-series";
import { countsOf } from "../proxy/responses.ts";
import type { ProxySupervisor } from "../proxy/supervisor.ts";
import {
  type ContainerCounters,
  type CountingEngine,
  type MachineCounters,
  readConnections,
  readCounters,
  readMachine,
} from "./counters.ts";
import type { HighMemory } from "./high-memory.ts";
import { UsageHistory } from "./history.ts";
import { MIN_SPAN_MS, perSecond, requestRates, sampleOf, seriesOf } from "./rates.ts";

/** Background sampling interval. It grows with the number of tasks, to keep the CPU overhead constant. */
const IDLE_MS = 60_000;
const IDLE_MS_PER_TASK = 2_000;
/** A rate over a longer interval does not count as current. */
const MAX_SPAN_MS = 15_000;
const MAX_WAITING = 64;

export interface MeterOptions {
  engine: CountingEngine;
  proxy: Pick<ProxySupervisor, "metrics" | "serviceOf">;
  highMemory: HighMemory;
  dataRoot: string;
  clock: Clock;
  logger: Logger;
}

interface Reading {
  at: Millis;
  /** Whether it includes containers that are not tasks. */
  all: boolean;
  containers: Map<string, ContainerCounters>;
  machine: MachineCounters;
  /** By the ids of routes and tasks. */
  responses: Map<string, ResponseMetrics>;
  /** The rates since the reading before; undefined if that was too long ago. */
  usage: CurrentUsage | undefined;
  /** By container id. Not read for the history. */
  connections?: Map<string, number>;
}

/** Samples the resource usage of this node's tasks, on a manager's request and periodically for the history. */
export class UsageMeter {
  readonly #options: MeterOptions;
  readonly #history: UsageHistory;
  readonly #semaphore = new Semaphore(1, MAX_WAITING);
  #last: Reading | undefined;
  /** Until this time all containers are measured, since a user watches them. */
  #allUntil = 0;

  constructor(options: MeterOptions) {
    const { dataRoot, clock, logger } = options;
    this.#options = options;
    this.#history = new UsageHistory(
      { dataRoot, name: "usage", columns: PLOTTED, absent: 0, logger },
      clock.now(),
    );
  }

  /** Serves the usage RPCs, and records the history until `signal` aborts. */
  serve(server: NodeServer, signal: AbortSignal): void {
    const service: NodeUsageServer = {
      current: unary(({ allContainers }) => this.current(allContainers)),
      history: unary((request) => this.history(request)),
    };
    const managers = [NodeRole.NODE_ROLE_MANAGER];
    server.add(NodeUsageService, service, { current: managers, history: managers });
    void this.#keepHistory(signal);
  }

  /** The usage in the last seconds, of the tasks or of `all` containers. */
  current(all: boolean): Promise<CurrentUsage> {
    const { clock, engine } = this.#options;
    return this.#semaphore.run(async () => {
      if (all) this.#allUntil = clock.now() + MAX_SPAN_MS;
      let reading = await this.#read(all);
      while (!reading.usage) {
        await sleep(clock, MIN_SPAN_MS);
        reading = await this.#measure(all, true);
      }
      const { usage } = reading;
      const tasks = usage.containers.filter(({ taskId }) => taskId !== "");
      reading.connections ??= await readConnections(engine, tasks);
      const { connections } = reading;
      const containers = (all ? usage.containers : tasks).map((each) => ({
        ...each,
        connections: connections.get(each.id),
      }));
      return { ...usage, containers };
    });
  }

  /** The history up to now. The latest step is missing if the engine does not respond. */
  async history(request: HistoryRequest): Promise<HistoryReply> {
    const now = this.#options.clock.now();
    const stepStart = now - (now % (request.step * 1000));
    if ((this.#last?.at ?? 0) < stepStart) await this.#record();
    return await this.#history.read(request, now);
  }

  async #keepHistory(signal: AbortSignal): Promise<void> {
    const { clock } = this.#options;
    while (!signal.aborted) {
      await this.#record();
      await sleep(clock, Math.max(IDLE_MS, (this.#last?.containers.size ?? 0) * IDLE_MS_PER_TASK), signal);
    }
    await this.#history.save();
  }

  async #record(): Promise<void> {
    try {
      await this.#semaphore.run(() => this.#read(false));
    } catch (error) {
      this.#options.logger.debug({ error: messageOf(error) }, "cannot measure the tasks' usage");
    }
  }

  /** The last reading if it is fresh, else a new one. */
  async #read(all: boolean): Promise<Reading> {
    const last = this.#last;
    const span = Math.abs(this.#options.clock.now() - (last?.at ?? 0));
    const comparable = last !== undefined && (last.all || !all);
    if (comparable && span < MIN_SPAN_MS) return last;
    return await this.#measure(all, comparable && span < MAX_SPAN_MS);
  }

  async #measure(wantsAll: boolean, isCurrent: boolean): Promise<Reading> {
    const { engine, proxy, dataRoot, clock } = this.#options;
    const all = wantsAll || clock.now() < this.#allUntil;
    const [containers, { routes, tasks }] = await Promise.all([readCounters(engine, all), proxy.metrics()]);
    const [at, machine, before] = [clock.now(), readMachine(dataRoot), this.#last];
    this.#options.highMemory.record(containers, at);
    let usage: CurrentUsage | undefined;
    if (before) {
      const ratesOf = (id: string, now: ResponseMetrics) =>
        requestRates(now, before.responses.get(id), at - before.at);
      usage = {
        containers: containers.map((now) => {
          const sample = sampleOf(now, before.containers.get(now.id));
          const served = tasks.get(sample.taskId);
          return served
            ? { ...sample, requestTotal: countsOf(served), requestRate: ratesOf(sample.taskId, served) }
            : sample;
        }),
        cpu: perSecond(machine.cpuSeconds - before.machine.cpuSeconds, at - before.at),
        memory: machine.memory,
        diskUsed: machine.diskUsed,
        diskSize: machine.diskSize,
      };
      const arrived = routes.map((now) => {
        const { requests, errors, seconds } = ratesOf(now.Route, now);
        return {
          serviceId: proxy.serviceOf(now.Route) ?? "",
          Requests: requests,
          Errors: errors,
          RequestSeconds: seconds,
        };
      });
      this.#history.add(before.at, at, seriesOf(usage, arrived));
    }
    const byId = new Map(containers.map((each) => [each.id, each]));
    const responses = new Map(tasks);
    for (const route of routes) responses.set(route.Route, route);
    this.#last = {
      at,
      all,
      containers: byId,
      machine,
      // keep the old counters if the proxy did not respond, or its next totals would look like a burst
      responses: before && responses.size === 0 ? before.responses : responses,
      usage: isCurrent ? usage : undefined,
    };
    return this.#last;
  }
}
