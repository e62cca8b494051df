import type { Millis } from "@creel/shared";
import { Heap } from "@creel/shared/heap";
import { filters } from "./filters.ts";
import type { NodeInfo } from "./node-info.ts";
import { type Branch, Fork, type Leaf, type Pool } from "./pool.ts";
import type { Requirements } from "./requirements.ts";

const usageFilters = filters.filter((f) => !f.stable);
const MAX_TASKS = 2 ** 20;
const MAX_SERVICE_TASKS = 2 ** 20;
const MAX_FAILURES = 1000;

/** Selects one node after the other. */
export interface NodeSource {
  /** The best node with enough resources; undefined if there is none. */
  next(): NodeInfo | undefined;
}

/** The parameters of one selection. */
interface SpreadContext {
  requirements: Requirements;
  now: Millis;
  /** For each branch, its nodes that have tasks of the service or recent failures of it. */
  serviceNodes: Map<Branch, { tasks: number; failing: number; infos: NodeInfo[] }>;
  /** Reserves the resources for a task. */
  take(info: NodeInfo): void;
}

/**
 * Selects nodes for successive tasks of a service: by its spread preferences, then by the fewest tasks of the service,
 * then by the fewest tasks. Nodes on which the service fails repeatedly come last. `serviceNodes` are the nodes that
 * run the service; `take` reserves the resources for a task.
 *
 * Ties are broken by label value and node id, never by the order of a cache: a plan, which starts without caches, has to
 * select the same nodes.
 */
export function spreadOver(
  pool: Pool,
  requirements: Requirements,
  serviceNodes: Iterable<NodeInfo>,
  now: Millis,
  take: (info: NodeInfo) => void,
): NodeSource {
  const context: SpreadContext = {
    requirements,
    now,
    serviceNodes: new Map(),
    take: (info) => {
      take(info);
      pool.update(info);
    },
  };
  for (const info of serviceNodes) {
    if (info.tasksOf(requirements.serviceId) === 0 && info.failurePenalty(requirements.serviceId, now) === 0)
      continue;
    const leaf = pool.candidateOf(info)?.leaf;
    const failing = info.failurePenalty(requirements.serviceId, now) > 0 ? 1 : 0;
    for (let branch: Branch | undefined = leaf; branch; branch = branch.parent) {
      const known = context.serviceNodes.getOrInsertComputed(branch, () => ({
        tasks: 0,
        failing: 0,
        infos: [],
      }));
      known.tasks += info.tasksOf(requirements.serviceId);
      known.failing += failing;
      if (branch === leaf) known.infos.push(info);
    }
  }
  return sourceOf(pool.root, context);
}

function sourceOf(branch: Branch, context: SpreadContext): NodeSource {
  return branch instanceof Fork ? new ForkSource(branch, context) : new LeafSource(branch, context);
}

interface Choice {
  /** Of the spread label. */
  value: string;
  branch: Branch;
  /** Whether the service fails repeatedly on all nodes of this branch. */
  fails: boolean;
  /** Tasks of the service in this branch. */
  count: number;
  source: NodeSource | undefined;
}

/**
 * Selects from the branch with the fewest tasks of the service, then from the least busy one. Branches where the service
 * fails on all nodes come last.
 */
class ForkSource implements NodeSource {
  private readonly context: SpreadContext;
  private readonly choices: Heap<Choice>;

  constructor(fork: Fork, context: SpreadContext) {
    this.context = context;
    const choices = [...fork.branches]
      .filter(([, branch]) => branch.nodes > 0)
      .map(
        ([value, branch]): Choice => ({
          value,
          branch,
          fails: (context.serviceNodes.get(branch)?.failing ?? 0) >= branch.nodes,
          count: context.serviceNodes.get(branch)?.tasks ?? 0,
          source: undefined,
        }),
      );
    this.choices = new Heap(choices, (a, b) => {
      if (a.fails !== b.fails) return b.fails;
      const order = a.count - b.count || a.branch.tasks * b.branch.nodes - b.branch.tasks * a.branch.nodes;
      return order === 0 ? a.value < b.value : order < 0;
    });
  }

  next(): NodeInfo | undefined {
    for (let choice = this.choices.first(); choice; choice = this.choices.first()) {
      choice.source ??= sourceOf(choice.branch, this.context);
      const info = choice.source.next();
      if (!info) {
        this.choices.removeFirst();
        continue;
      }
      choice.count++;
      this.choices.updateFirst();
      return info;
    }
    return undefined;
  }
}

interface ServiceNode {
  info: NodeInfo;
  /** Failures, tasks of the service and all tasks, combined into one sort key. */
  key: number;
}

/** Selects nodes without tasks of the service first, starting with the emptiest; then the others. */
class LeafSource implements NodeSource {
  private readonly leaf: Leaf;
  private readonly context: SpreadContext;
  private readonly serviceNodes: Heap<ServiceNode>;
  private readonly usedNodes: Set<NodeInfo>;
  /** The next node to examine: its level, and its position, counting down. */
  private level: number;
  private position = Number.POSITIVE_INFINITY;

  constructor(leaf: Leaf, context: SpreadContext) {
    this.leaf = leaf;
    this.context = context;
    const infos = context.serviceNodes.get(leaf)?.infos ?? [];
    this.usedNodes = new Set(infos);
    this.serviceNodes = new Heap(
      infos.map((info) => ({ info, key: this.key(info) })),
      (a, b) => (a.key === b.key ? a.info.node.id > b.info.node.id : a.key < b.key),
    );
    this.level = leaf.lowestLevel();
  }

  next(): NodeInfo | undefined {
    const unused = this.nextUnused();
    if (unused) {
      this.context.take(unused);
      this.usedNodes.add(unused);
      this.serviceNodes.push({ info: unused, key: this.key(unused) });
      return unused;
    }
    for (let node = this.serviceNodes.first(); node; node = this.serviceNodes.first()) {
      if (!this.hasResources(node.info)) {
        this.serviceNodes.removeFirst();
        continue;
      }
      this.context.take(node.info);
      node.key = this.key(node.info);
      this.serviceNodes.updateFirst();
      return node.info;
    }
    return undefined;
  }

  /** Using a node moves it one level up. Only nodes that were examined already change their positions. */
  private nextUnused(): NodeInfo | undefined {
    const { levels } = this.leaf;
    for (; this.level < levels.length; this.level++, this.position = Number.POSITIVE_INFINITY) {
      const candidates = levels[this.level];
      if (!candidates) continue;
      this.position = Math.min(this.position, candidates.length - 1);
      while (this.position >= 0) {
        const { info } = candidates[this.position--]!;
        if (!this.usedNodes.has(info) && this.hasResources(info)) return info;
      }
    }
    return undefined;
  }

  private hasResources(info: NodeInfo): boolean {
    return usageFilters.every((f) => f.passes(this.context.requirements, info));
  }

  private key(info: NodeInfo): number {
    const { requirements, now } = this.context;
    const failures = Math.min(info.failurePenalty(requirements.serviceId, now), MAX_FAILURES);
    const ofService = clamp(info.tasksOf(requirements.serviceId), MAX_SERVICE_TASKS);
    return (failures * MAX_SERVICE_TASKS + ofService) * MAX_TASKS + clamp(info.tasks, MAX_TASKS);
  }
}

function clamp(n: number, end: number): number {
  return Math.min(Math.max(0, n), end - 1);
}
