import { type Clock, sleep } from "@creel/shared";
import type { MissingNode, NodeUsage, Usage } from "@creel/shared/api/usage";
import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import { TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { CurrentUsage } from "@creel/shared/gen/cluster/v1/usage.ts";
import { addUsage } from "@creel/shared/overview";
import { hasLeft, type StoreView } from "../../state/store/mod.ts";
import { type ClusterUsage, usageOf } from "./cluster-usage.ts";

/** The time between two rounds grows with the number of tasks, and so the cost of watching stays small. */
const MIN_INTERVAL_MS = 2_000;
const MAX_INTERVAL_MS = 10_000;
const MS_PER_TASK = 10;

/** The latest usage by the ids of nodes and tasks. */
export interface UsageTables {
  nodes: Map<string, NodeUsage>;
  tasks: Map<string, Usage>;
  missing: MissingNode[];
}

/** Asks the nodes again and again while anybody watches. A slow node does not delay the others. */
export class LiveUsage {
  readonly #usage: ClusterUsage;
  readonly #view: () => StoreView;
  readonly #clock: Clock;
  readonly #listeners = new Set<() => void>();
  readonly #answers = new Map<string, CurrentUsage | MissingNode>();
  readonly #asked = new Set<string>();
  #tables: UsageTables | undefined;
  #polling: AbortController | undefined;

  constructor(usage: ClusterUsage, view: () => StoreView, clock: Clock) {
    this.#usage = usage;
    this.#view = view;
    this.#clock = clock;
  }

  /** Calls `listener` when there are new figures; returns a function that ends that. */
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
      this.#answers.clear();
      this.#tables = undefined;
    };
  }

  /** The same object until there are new figures. */
  tables(): UsageTables {
    if (this.#tables) return this.#tables;
    const tables: UsageTables = { nodes: new Map(), tasks: new Map(), missing: [] };
    for (const [id, answer] of this.#answers) {
      if ("Reason" in answer) {
        tables.missing.push(answer);
        continue;
      }
      let sum = usageOf({ cpu: 0, memory: 0, rate: undefined });
      for (const sample of answer.containers) {
        const usage = usageOf(sample);
        tables.tasks.set(sample.taskId, usage);
        sum = addUsage(sum, usage);
      }
      const { cpu, memory, diskUsed, diskSize } = answer;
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
      for (const id of this.#answers.keys())
        if (!nodes.some((node) => node.id === id)) this.#answers.delete(id);
      for (const node of nodes) if (!this.#asked.has(node.id)) void this.#ask(node);
      const interval = view.countInState(TaskState.TASK_STATE_RUNNING) * MS_PER_TASK;
      await sleep(this.#clock, Math.min(Math.max(interval, MIN_INTERVAL_MS), MAX_INTERVAL_MS), signal);
    }
  }

  async #ask(node: Node): Promise<void> {
    this.#asked.add(node.id);
    const answer = await this.#usage.ofNode(node);
    this.#asked.delete(node.id);
    if (!this.#polling) return;
    this.#answers.set(node.id, answer);
    this.#tables = undefined;
    for (const listener of this.#listeners) listener();
  }
}
