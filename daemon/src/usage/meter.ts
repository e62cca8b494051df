import { type Clock, type Logger, type Millis, messageOf, Semaphore, sleep, toGrpc } from "@creel/shared";
import type { PlottedUsage } from "@creel/shared/api/usage";
import { NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import {
  type ContainerSample,
  type CurrentUsage,
  type HistoryReply,
  type HistoryRequest,
  type NodeUsageServer,
  NodeUsageService,
  type Traffic,
} from "@creel/shared/gen/cluster/v1/usage.ts";
import { TASK_LABEL } from "@creel/shared/task-template";
import type { NodeServer } from "@creel/shared/tls";
import { ALL_TASKS, MACHINE, PLOTTED } from "@creel/shared/usage-series";
import type { handleUnaryCall } from "@grpc/grpc-js";
import {
  type ContainerCounters,
  type CountingEngine,
  type MachineCounters,
  readCounters,
  readMachine,
} from "./counters.ts";
import { UsageHistory } from "./history.ts";

/** While nobody asks, a node measures this often; with many tasks less often, so that the share of its processor stays. */
const IDLE_MS = 60_000;
const IDLE_MS_PER_TASK = 2_000;
/** A rate over less time says little. */
const MIN_SPAN_MS = 1_000;
/** A rate over more time is not the present one. */
const MAX_SPAN_MS = 15_000;
const MAX_WAITING = 64;

export interface MeterOptions {
  engine: CountingEngine;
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
  /** The rates since the reading before; undefined if that was too long ago. */
  usage: CurrentUsage | undefined;
}

/** Measures this node's tasks for managers that ask, and for its history. */
export class UsageMeter {
  readonly #options: MeterOptions;
  readonly #history = new UsageHistory();
  readonly #turns = new Semaphore(1, MAX_WAITING);
  #last: Reading | undefined;
  /** Until this time all containers are measured, since a user watches them. */
  #allUntil = 0;

  constructor(options: MeterOptions) {
    this.#options = options;
  }

  /** Answers managers, and keeps the history until `signal` aborts. */
  serve(server: NodeServer, signal: AbortSignal): void {
    const unary =
      <Q, A>(answer: (request: Q) => Promise<A>): handleUnaryCall<Q, A> =>
      ({ request }, done) =>
        answer(request).then(
          (reply) => done(null, reply),
          (error: unknown) => done(toGrpc(error)),
        );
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
    const { clock } = this.#options;
    return this.#turns.run(async () => {
      if (all) this.#allUntil = clock.now() + MAX_SPAN_MS;
      let reading = await this.#read(all);
      while (!reading.usage) {
        await sleep(clock, MIN_SPAN_MS);
        reading = await this.#measure(all, true);
      }
      const { usage } = reading;
      return all ? usage : { ...usage, containers: usage.containers.filter(({ taskId }) => taskId !== "") };
    });
  }

  /** The history up to now; without the last moments if the engine does not answer. */
  async history(request: HistoryRequest): Promise<HistoryReply> {
    const now = this.#options.clock.now();
    const stepStart = now - (now % (request.step * 1000));
    if ((this.#last?.at ?? 0) < stepStart) await this.#record();
    return this.#history.read(request, now);
  }

  async #keepHistory(signal: AbortSignal): Promise<void> {
    const { clock } = this.#options;
    while (!signal.aborted) {
      await this.#record();
      await sleep(clock, Math.max(IDLE_MS, (this.#last?.containers.size ?? 0) * IDLE_MS_PER_TASK), signal);
    }
  }

  async #record(): Promise<void> {
    try {
      await this.#turns.run(() => this.#read(false));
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

  async #measure(wantsAll: boolean, isPresent: boolean): Promise<Reading> {
    const { engine, dataRoot, clock } = this.#options;
    const all = wantsAll || clock.now() < this.#allUntil;
    const containers = await readCounters(engine, all);
    const [at, machine, before] = [clock.now(), readMachine(dataRoot), this.#last];
    let usage: CurrentUsage | undefined;
    if (before) {
      usage = {
        containers: containers.map((now) => sampleOf(now, before.containers.get(now.id))),
        cpu: perSecond(machine.cpuSeconds - before.machine.cpuSeconds, at - before.at),
        memory: machine.memory,
        diskUsed: machine.diskUsed,
        diskSize: machine.diskSize,
      };
      for (const [series, values] of seriesOf(usage)) this.#history.add(series, before.at, at, values);
    }
    const byId = new Map(containers.map((each) => [each.id, each]));
    this.#last = { at, all, containers: byId, machine, usage: isPresent ? usage : undefined };
    return this.#last;
  }
}

function perSecond(amount: number, ms: number): number {
  return amount > 0 && ms > 0 ? (amount * 1000) / ms : 0;
}

/** A container's rates since the reading before, or else since its start. */
function sampleOf(now: ContainerCounters, earlier: ContainerCounters | undefined): ContainerSample {
  const before = earlier?.startedAt === now.startedAt ? earlier : undefined;
  const ms = before ? now.readAt - before.readAt : Math.max(now.readAt - now.startedAt, MIN_SPAN_MS);
  const rate = (name: keyof Traffic) => perSecond(now.traffic[name] - (before?.traffic[name] ?? 0), ms);
  return {
    id: now.id,
    name: now.name,
    taskId: now.labels[TASK_LABEL] ?? "",
    serviceId: now.labels["com.docker.swarm.service.id"] ?? "",
    cpu: perSecond(now.cpuSeconds - (before?.cpuSeconds ?? 0), ms),
    memory: now.memory,
    memoryLimit: now.memoryLimit,
    pids: now.pids,
    total: now.traffic,
    rate: {
      networkIn: rate("networkIn"),
      networkOut: rate("networkOut"),
      diskRead: rate("diskRead"),
      diskWrite: rate("diskWrite"),
    },
  };
}

/** The values of each service, of all tasks together, and of the machine. */
function seriesOf({ containers, cpu, memory }: CurrentUsage): Map<string, Partial<PlottedUsage>> {
  const series = new Map<string, Partial<PlottedUsage>>();
  const total: Partial<PlottedUsage> = {};
  const add = (serviceId: string, values: Partial<PlottedUsage>) => {
    for (const sum of [series.getOrInsert(serviceId, {}), total])
      for (const name of PLOTTED) sum[name] = (sum[name] ?? 0) + (values[name] ?? 0);
  };
  for (const { serviceId, cpu, memory, rate } of containers) {
    if (serviceId === "" || !rate) continue;
    add(serviceId, {
      CPU: cpu,
      Memory: memory,
      NetworkIn: rate.networkIn,
      NetworkOut: rate.networkOut,
      DiskRead: rate.diskRead,
      DiskWrite: rate.diskWrite,
    });
  }
  return series.set(ALL_TASKS, total).set(MACHINE, { ...total, CPU: cpu, Memory: memory });
}
