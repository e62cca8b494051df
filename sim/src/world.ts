import type { Manager, NewCluster, StoreView } from "@creel/manager";
import { newId, type Random, seededRandom } from "@creel/shared";
import { FEATURE_LEVEL } from "@creel/shared/features";
import { Cluster, NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import { pino } from "pino";
import { Coverage } from "./coverage.ts";
import type { Environment } from "./environment.ts";
import { LogChecker } from "./log-checker.ts";
import { Machine } from "./machine.ts";
import { Network } from "./network.ts";
import { RaftTransport } from "./raft-transport.ts";
import { RpcTransport } from "./rpc.ts";
import { VirtualTime } from "./time.ts";
import { Trace } from "./trace.ts";

const WORKER_TOKEN = "worker token";
const MANAGER_TOKEN = "manager token";
/** Time allowed for a cluster without faults to start. */
const SET_UP_TIMEOUT_MS = 120_000;

/** The number of machines by role. */
export interface Size {
  managers: number;
  workers: number;
}

/** A cluster on simulated machines. */
export class World {
  readonly time = new VirtualTime();
  readonly trace = new Trace(this.time);
  readonly coverage = new Coverage();
  readonly random: Random;
  readonly network: Network;
  readonly rpc: RpcTransport;
  readonly logChecker: LogChecker;
  readonly machines: Machine[];
  /** What the managers have sent to webhooks. */
  readonly webhookBodies: string[] = [];
  /** While it is set, webhooks fail. */
  webhookError: string | undefined;
  readonly #env: Environment;
  readonly #size: Size;
  readonly #heartbeatMs: number;
  #failure: string | undefined;

  constructor(seed: number, size: Size, heartbeatMs = 2_000) {
    this.#heartbeatMs = heartbeatMs;
    this.#size = size;
    this.random = seededRandom(seed);
    const fork = () => seededRandom(this.random.next() * 2 ** 32);
    const fail = (reason: string) => this.fail(reason);
    this.network = new Network(this.time, fork());
    this.rpc = new RpcTransport(this.network);
    this.logChecker = new LogChecker(this.trace, fail);
    const logStream = { write: (line: string) => this.#traceLog(line) };
    this.#env = {
      time: this.time,
      random: fork(),
      trace: this.trace,
      network: this.network,
      rpc: this.rpc,
      raft: new RaftTransport(this.network),
      logChecker: this.logChecker,
      logger: pino({ level: "info", base: null, timestamp: false }, logStream),
      onWebhook: (body) => this.webhookError ?? void this.webhookBodies.push(body),
      fail,
    };
    this.machines = Array.from(
      { length: size.managers + size.workers },
      (_, i) => new Machine(i + 1, this.#env),
    );
  }

  /** The first failure. */
  get failure(): string | undefined {
    return this.#failure;
  }

  fail(reason: string): void {
    if (this.#failure !== undefined) return;
    this.#failure = reason;
    this.trace.log("CHECK", reason);
  }

  /** Advances virtual time by `ms`, or until `done` returns true or a check fails. */
  async advance(ms: number, done: () => boolean = () => false): Promise<void> {
    await this.time.run(this.time.now + ms, () => this.#failure !== undefined || done());
  }

  /** Advances time until the promise settles, for at most `ms`. Returns undefined if it has not resolved. */
  async waitFor<T>(promise: Promise<T>, ms: number): Promise<T | undefined> {
    let settled = false;
    let value: T | undefined;
    promise.then(
      (result) => {
        value = result;
        settled = true;
      },
      (error) => {
        this.fail(String(error));
        settled = true;
      },
    );
    await this.advance(ms, () => settled);
    return value;
  }

  /** Creates the cluster, with all machines in their roles. */
  async setUp(): Promise<void> {
    const [first, ...others] = this.machines;
    await this.waitFor(first!.create(this.#newCluster()), SET_UP_TIMEOUT_MS);
    for (const [i, machine] of others.entries()) {
      const token = i + 1 < this.#size.managers ? MANAGER_TOKEN : WORKER_TOKEN;
      await this.waitFor(machine.join(token, [first!.addr]), SET_UP_TIMEOUT_MS);
    }
    const complete = () => {
      const managers = this.machines.filter((machine) => machine.manager).length;
      return managers === this.#size.managers && this.machines.every((machine) => machine.connected);
    };
    await this.advance(SET_UP_TIMEOUT_MS, complete);
    if (!complete()) this.fail("the cluster did not start");
  }

  /** Adds a machine, which has yet to join. */
  addMachine(): Machine {
    const machine = new Machine(this.machines.length + 1, this.#env);
    this.machines.push(machine);
    return machine;
  }

  /** Makes the machine a worker. */
  join(machine: Machine): Promise<void> {
    return machine.join(
      WORKER_TOKEN,
      this.managers().map(({ addr }) => addr),
    );
  }

  /** Stops all machines. */
  end(): void {
    for (const machine of this.machines) machine.end();
  }

  leader(): Manager | undefined {
    return this.machines.find((machine) => machine.manager?.leading)?.manager;
  }

  /** The leader's store. */
  view(): StoreView | undefined {
    return this.leader()?.view();
  }

  machine(name: string): Machine {
    const found = this.machines.find((machine) => machine.name === name);
    if (!found) throw new Error(`there is no machine ${name}`);
    return found;
  }

  /** Machines with a running manager. */
  managers(): Machine[] {
    return this.machines.filter((machine) => machine.manager);
  }

  pick<T>(list: readonly T[]): T {
    return list[Math.floor(this.random.next() * list.length)]!;
  }

  /** An integer from `low` to `high`. */
  randomInt(low: number, high: number): number {
    return low + Math.floor(this.random.next() * (high - low + 1));
  }

  chance(probability: number): boolean {
    return this.random.next() < probability;
  }

  #newCluster(): NewCluster {
    const clusterId = newId(this.random);
    const text = (value: string) => Buffer.from(value);
    return {
      identity: {
        nodeId: newId(this.random),
        role: NodeRole.NODE_ROLE_MANAGER,
        clusterId,
        certificate: "",
        key: "",
        root: "",
      },
      availability: 0,
      cluster: Cluster.fromPartial({
        id: clusterId,
        featureLevel: FEATURE_LEVEL,
        spec: {
          name: "default",
          taskHistoryLimit: 2,
          snapshotInterval: 100,
          heartbeatPeriod: this.#heartbeatMs,
        },
        rootCa: {
          certificate: text(""),
          key: text("key"),
          workerToken: WORKER_TOKEN,
          managerToken: MANAGER_TOKEN,
        },
        defaultAddrPool: ["10.0.0.0/8"],
        subnetSize: 24,
        dataPathPort: 4789,
      }),
    };
  }

  #traceLog(line: string): void {
    const { level, machine, part, msg, ...more } = JSON.parse(line);
    const prefix = level >= 50 ? "ERROR " : level >= 40 ? "WARNING " : "";
    const rest = Object.keys(more).length > 0 ? ` ${JSON.stringify(more)}` : "";
    this.trace.log(machine, `${part}: ${prefix}${msg}${rest}`);
  }
}
