import { type Clock, sleep } from "@creel/shared";
import type { MissingNode, NodeUsage, Usage } from "@creel/shared/api/usage";
import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import { TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { CurrentUsage } from "@creel/shared/gen/cluster/v1/usage.ts";
import { addUsage } from "@creel/shared/overview";
import { hasLeft, type StoreView } from "../../state/store/mod.ts";
import { type ClusterUsage, usageOf } from "./cluster-usage.ts";

/** The poll interval grows with the number of tasks, to keep watching cheap. */
const MIN_INTERVAL_MS = 2_000;
const MAX_INTERVAL_MS = 10_000;
const MS_PER_TASK = 10;

/** The latest usage by the ids of nodes and tasks. */
export interface UsageTables {
  nodes: Map<string, NodeUsage>;
  tasks: Map<string, Usage>;
  missing: MissingNode[];
}

/** Polls the nodes while there is at least one watcher. A slow node does not delay the others. */
export class LiveUsage {
  readonly #usage: ClusterUsage;
  readonly #view: () => StoreView;
  readonly #clock: Clock;
  readonly #listeners = new Set<() => void>();
  readonly #responses = new Map<string, CurrentUsage | MissingNode>();
  readonly #inFlight = new Set<string>();
  #tables: UsageTables | undefined;
  #polling: AbortController | undefined;

  constructor(usage: ClusterUsage, view: () => StoreView, clock: Clock) {
    this.#usage = usage;
    this.#view = view;
    this.#clock = clock;
  }

  /** Calls `listener` when there are new samples; returns an unsubscribe function. */
  watch(listener: () => void): () => void {
    this.#listeners.add(listener);
    if (!this.#polling) {
      this.#polling = new AbortController();
      void this.#poll(this.#polling.signal);
    }
    return () => {
      this.#listeners.delete(listener);
      if (this.#listeners.size > 0) return;
      this.#polling?.abort();
      this.#polling = undefined;
      this.#responses.clear();
      this.#tables = undefined;
    };
  }

  /** Returns the same object until there are new samples. */
  tables(): UsageTables {
    if (this.#tables) return this.#tables;
    const tables: UsageTables = { nodes: new Map(), tasks: new Map(), missing: [] };
    for (const [id, response] of this.#responses) {
      if ("Reason" in response) {
        tables.missing.push(response);
        continue;
      }
      let sum = usageOf({ cpu: 0, memory: 0, rate: undefined });
      for (const sample of response.containers) {
        const usage = usageOf(sample);
        tables.tasks.set(sample.taskId, usage);
        sum = addUsage(sum, usage);
      }
      const { cpu, memory, diskUsed, diskSize } = response;
      const CPU = Math.round(cpu * 1e3) / 1e3;
      tables.nodes.set(id, { ...sum, CPU, Memory: memory, DiskUsed: diskUsed, DiskSize: diskSize });
    }
    this.#tables = tables;
    return tables;
  }

  async #poll(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      const view = this.#view();
      const nodes = view.nodes().filter((node) => !hasLeft(node));
      for (const id of this.#responses.keys())
        if (!nodes.some((node) => node.id === id)) this.#responses.delete(id);
      for (const node of nodes) if (!this.#inFlight.has(node.id)) void this.#pollNode(node);
      const interval = view.countInState(TaskState.TASK_STATE_RUNNING) * MS_PER_TASK;
      await sleep(this.#clock, Math.min(Math.max(interval, MIN_INTERVAL_MS), MAX_INTERVAL_MS), signal);
    }
  }

  async #pollNode(node: Node): Promise<void> {
    this.#inFlight.add(node.id);
    const response = await this.#usage.ofNode(node);
    this.#inFlight.delete(node.id);
    if (!this.#polling) return;
    this.#responses.set(node.id, response);
    this.#tables = undefined;
    for (const listener of this.#listeners) listener();
  }
}
