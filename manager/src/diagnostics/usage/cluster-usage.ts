import { type Clock, maxOf } from "@creel/shared";
import type { ClusterStats, MissingNode, RequestUsage, Usage, UsageHistory } from "@creel/shared/api/usage";
import { type NodeLoadServer, NodeLoadService } from "@creel/shared/gen/cluster/v1/load.ts";
import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import {
  type ContainerSample,
  type CurrentUsage,
  type HistoryReply,
  type HistoryRequest,
  type NodeUsageServer,
  NodeUsageService,
  type RequestCounts,
  type Traffic,
} from "@creel/shared/gen/cluster/v1/usage.ts";
import { hostnameOf } from "@creel/shared/node-name";
import { hasLoadTarget, policyOf } from "@creel/shared/policy";
import type { NodeConnector } from "@creel/shared/tls";
import { LOAD_NAMES, PLOTTED, RESOLUTIONS } from "@creel/shared/usage-series";
import type { StoreView } from "../../state/store/mod.ts";
import { taskName } from "../causes/format.ts";
import { NodeCalls } from "./node-calls.ts";

const TIMEOUT_MS = 8_000;

export interface HistoryQuery {
  /** See HistoryRequest. */
  series: string[];
  /** Empty: all nodes. */
  nodeId: string;
  minutes: number;
}

/** Collects resource usage from the nodes. */
export class ClusterUsage {
  readonly #clock: Clock;
  readonly #usage: NodeCalls<NodeUsageServer>;
  readonly #load: NodeCalls<NodeLoadServer>;

  constructor(peers: NodeConnector, clock: Clock) {
    this.#clock = clock;
    this.#usage = new NodeCalls((addr, nodeId) => peers.open(NodeUsageService, addr, { nodeId }, TIMEOUT_MS));
    this.#load = new NodeCalls((addr, nodeId) => peers.open(NodeLoadService, addr, { nodeId }, TIMEOUT_MS));
  }

  /** The usage of a node and its tasks, or why it is unknown. */
  ofNode(node: Node): Promise<CurrentUsage | MissingNode> {
    return this.#usage.call(node, (calls) => calls.current({ allContainers: false }));
  }

  /** Resource usage of the given services' tasks, or of all containers if `serviceIds` is empty. */
  async stats(view: StoreView, serviceIds: string[]): Promise<ClusterStats> {
    const allContainers = serviceIds.length === 0;
    const tasks = serviceIds.flatMap((id) => view.recordsOfService(id));
    const used = new Set(tasks.filter((task) => task.pid !== 0).map(({ nodeId }) => nodeId));
    const nodes = view.nodes().filter(({ id }) => allContainers || used.has(id));
    const { responses, missing } = await this.#usage.callAll(nodes, (calls) =>
      calls.current({ allContainers }),
    );
    const containers = responses.flatMap(({ node, answer }) =>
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
            Totals: { ...trafficOf(sample.total), ...requestsOf(sample.requestTotal) },
          };
        }),
    );
    return { Containers: containers, Missing: missing };
  }

  /** The sum of the nodes' histories. */
  async history(view: StoreView, { series, nodeId, minutes }: HistoryQuery): Promise<UsageHistory> {
    const resolution = RESOLUTIONS.find(({ step, count }) => step * count >= minutes * 60) ?? RESOLUTIONS[2];
    const { step } = resolution;
    const count = Math.min(Math.ceil((minutes * 60) / step), resolution.count);
    const start = (Math.floor(this.#clock.now() / 1000 / step) - count) * step;
    const nodes = view.nodes().filter(({ id }) => nodeId === "" || id === nodeId);
    const request = { series, step, count };
    const [{ responses, missing }, Load] = await Promise.all([
      this.#usage.callAll(nodes, (calls) => calls.history(request)),
      nodeId === "" ? this.#loadHistory(view, request) : undefined,
    ]);
    const Values = columnsOf(responses, PLOTTED, count, (values) => values.reduce((a, b) => a + b));
    return { Start: start, Step: step, Values, ...(Load && { Load }), Missing: missing };
  }

  /** Each manager has samples only for the periods in which it led. Around a leader change, two may cover the same step. */
  async #loadHistory(view: StoreView, request: HistoryRequest): Promise<UsageHistory["Load"]> {
    const [id = "", ...others] = request.series;
    const service = others.length === 0 ? view.service(id) : undefined;
    const rule = service && policyOf(service.spec).scaling;
    if (!rule || !hasLoadTarget(rule)) return undefined;
    const managers = view.nodes().filter(({ manager }) => manager);
    const { responses } = await this.#load.callAll(managers, (calls) => calls.history(request));
    const names = (["requests", "cpu", "metric"] as const).flatMap((kind) =>
      rule[kind] ? [LOAD_NAMES[kind]] : [],
    );
    return columnsOf(responses, ["Replicas", ...names], request.count, maxOf);
  }
}

/** The nodes' values for each step, combined. */
function columnsOf<Name extends string>(
  answers: { answer: HistoryReply }[],
  names: readonly Name[],
  count: number,
  combine: (values: number[]) => number,
): Record<Name, (number | null)[]> {
  const valueAt = (name: string, i: number): number | null => {
    const known = answers.map(({ answer }) => answer.columns[name]?.values[i] ?? Number.NaN);
    const values = known.filter((value) => !Number.isNaN(value));
    return values.length === 0 ? null : Number(combine(values).toPrecision(4));
  };
  return Object.fromEntries(
    names.map((name) => [name, Array.from({ length: count }, (_, i) => valueAt(name, i))]),
  ) as Record<Name, (number | null)[]>;
}

/** A container's usage, rounded so that an idle container's values stay constant. */
export function usageOf({
  cpu = 0,
  memory = 0,
  rate,
  requestRate,
  connections,
}: Partial<ContainerSample>): Usage {
  return {
    CPU: Math.round(cpu * 1e4) / 1e4,
    Memory: memory,
    ...trafficOf(rate),
    ...requestsOf(requestRate),
    ...(connections !== undefined && { Connections: connections }),
  };
}

function requestsOf(counts: RequestCounts | undefined): RequestUsage | undefined {
  return counts && { Requests: counts.requests, Errors: counts.errors, RequestSeconds: counts.seconds };
}

function trafficOf(traffic: Traffic | undefined): Omit<Usage, "CPU" | "Memory"> {
  return {
    NetworkIn: Math.round(traffic?.networkIn ?? 0),
    NetworkOut: Math.round(traffic?.networkOut ?? 0),
    DiskRead: Math.round(traffic?.diskRead ?? 0),
    DiskWrite: Math.round(traffic?.diskWrite ?? 0),
  };
}
