import { type Clock, isCreelError, messageOf, type PromiseClient, type Timer } from "@creel/shared";
import type { ClusterStats, MissingNode, Usage, UsageHistory } from "@creel/shared/api/usage";
import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import {
  type ContainerSample,
  type CurrentUsage,
  type NodeUsageServer,
  NodeUsageService,
  type Traffic,
} from "@creel/shared/gen/cluster/v1/usage.ts";
import { hostnameOf } from "@creel/shared/node-name";
import type { NodeConnection, NodeConnector } from "@creel/shared/tls";
import { PLOTTED, RESOLUTIONS } from "@creel/shared/usage-series";
import { status } from "@grpc/grpc-js";
import { taskName } from "../causes/format.ts";
import { nodeAddress } from "../grpc/addresses.ts";
import { hasLeft, isDown, type StoreView } from "../store/mod.ts";

const TIMEOUT_MS = 8_000;
/** A connection to a node is closed when it was not used for so long. */
const UNUSED_MS = 30_000;

/** What the nodes have answered, and which have not. */
interface Answers<T> {
  answers: { node: Node; answer: T }[];
  missing: MissingNode[];
}

/** Which history is wanted. */
export interface HistoryQuery {
  /** See HistoryRequest. */
  series: string[];
  /** Empty: all nodes. */
  nodeId: string;
  minutes: number;
}

/** Asks the nodes for their usage. */
export class ClusterUsage {
  readonly #peers: NodeConnector;
  readonly #clock: Clock;
  readonly #connections = new Map<string, { connection: NodeConnection<NodeUsageServer>; timer: Timer }>();

  constructor(peers: NodeConnector, clock: Clock) {
    this.#peers = peers;
    this.#clock = clock;
  }

  /** The usage of a node and its tasks, or why it is unknown. */
  ofNode(node: Node): Promise<CurrentUsage | MissingNode> {
    return this.#ask(node, (calls) => calls.current({ allContainers: false }));
  }

  /** The containers of all nodes, or the tasks of some services. */
  async stats(view: StoreView, serviceIds: string[]): Promise<ClusterStats> {
    const allContainers = serviceIds.length === 0;
    const tasks = serviceIds.flatMap((id) => view.recordsOfService(id));
    const used = new Set(tasks.filter((task) => task.pid !== 0).map(({ nodeId }) => nodeId));
    const nodes = view.nodes().filter(({ id }) => allContainers || used.has(id));
    const { answers, missing } = await this.#askAll(nodes, (calls) => calls.current({ allContainers }));
    const containers = answers.flatMap(({ node, answer }) =>
      answer.containers
        .filter(({ serviceId }) => allContainers || serviceIds.includes(serviceId))
        .map((sample) => {
          const task = view.record(sample.taskId);
          return {
            ID: sample.id,
            Name: task ? taskName(view, task) : sample.name,
            Node: hostnameOf(node),
            ...(task && { TaskID: task.id, Service: task.group.serviceName }),
            ...usageOf(sample),
            MemoryLimit: sample.memoryLimit,
            PIDs: sample.pids,
            Totals: trafficOf(sample.total),
          };
        }),
    );
    return { Containers: containers, Missing: missing };
  }

  /** The sum of the nodes' histories. */
  async history(view: StoreView, { series, nodeId, minutes }: HistoryQuery): Promise<UsageHistory> {
    const fitting = RESOLUTIONS.find(({ step, count }) => step * count >= minutes * 60) ?? RESOLUTIONS[1];
    const { step } = fitting;
    const count = Math.min(Math.ceil((minutes * 60) / step), fitting.count);
    const start = (Math.floor(this.#clock.now() / 1000 / step) - count) * step;
    const nodes = view.nodes().filter(({ id }) => nodeId === "" || id === nodeId);
    const { answers, missing } = await this.#askAll(nodes, (calls) => calls.history({ series, step, count }));
    const sumAt = (name: string, i: number) => {
      const known = answers.map(({ answer }) => answer.columns[name]?.values[i] ?? Number.NaN);
      const values = known.filter((value) => !Number.isNaN(value));
      return values.length === 0 ? null : Number(values.reduce((a, b) => a + b).toPrecision(4));
    };
    const columns = PLOTTED.map((name) => [name, Array.from({ length: count }, (_, i) => sumAt(name, i))]);
    return { Start: start, Step: step, Values: Object.fromEntries(columns), Missing: missing };
  }

  stop(): void {
    for (const key of this.#connections.keys()) this.#close(key);
  }

  async #askAll<T extends object>(
    nodes: Node[],
    call: (calls: PromiseClient<NodeUsageServer>) => Promise<T>,
  ): Promise<Answers<T>> {
    const members = nodes.filter((node) => !hasLeft(node));
    const results = await Promise.all(members.map((node) => this.#ask(node, call)));
    return {
      answers: results.flatMap((answer, i) => ("Reason" in answer ? [] : [{ node: members[i]!, answer }])),
      missing: results.filter((answer): answer is Awaited<T> & MissingNode => "Reason" in answer),
    };
  }

  async #ask<T>(
    node: Node,
    call: (calls: PromiseClient<NodeUsageServer>) => Promise<T>,
  ): Promise<T | MissingNode> {
    const Node = hostnameOf(node);
    const addr = nodeAddress(node);
    if (isDown(node)) return { Node, Reason: "down" };
    if (addr === "") return { Node, Reason: "not connected yet" };
    try {
      return await call(this.#connect(node.id, addr));
    } catch (error) {
      return { Node, Reason: reasonOf(error) };
    }
  }

  #connect(nodeId: string, addr: string): PromiseClient<NodeUsageServer> {
    const key = `${nodeId} ${addr}`;
    const known = this.#connections.get(key);
    known?.timer.cancel();
    const connection =
      known?.connection ?? this.#peers.open<NodeUsageServer>(NodeUsageService, addr, { nodeId }, TIMEOUT_MS);
    this.#connections.set(key, { connection, timer: this.#clock.after(UNUSED_MS, () => this.#close(key)) });
    return connection.calls;
  }

  #close(key: string): void {
    const { connection, timer } = this.#connections.get(key)!;
    this.#connections.delete(key);
    timer.cancel();
    connection.close();
  }
}

function reasonOf(error: unknown): string {
  const code = ((error as Error).cause as { code?: unknown } | undefined)?.code;
  if (code === status.UNIMPLEMENTED) return "an older release of Creel";
  if (isCreelError(error, "engine_unresponsive") || isCreelError(error, "engine_unavailable"))
    return "creel-engine does not answer";
  return code === status.UNAVAILABLE || code === status.DEADLINE_EXCEEDED ? "no answer" : messageOf(error);
}

/** A container's usage, rounded so that that of an idle one stays the same. */
export function usageOf({ cpu, memory, rate }: Pick<ContainerSample, "cpu" | "memory" | "rate">): Usage {
  return { CPU: Math.round(cpu * 1e4) / 1e4, Memory: memory, ...trafficOf(rate) };
}

function trafficOf(traffic: Traffic | undefined): Omit<Usage, "CPU" | "Memory"> {
  return {
    NetworkIn: Math.round(traffic?.networkIn ?? 0),
    NetworkOut: Math.round(traffic?.networkOut ?? 0),
    DiskRead: Math.round(traffic?.diskRead ?? 0),
    DiskWrite: Math.round(traffic?.diskWrite ?? 0),
  };
}
