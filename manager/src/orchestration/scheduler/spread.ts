import type { Millis } from "@creel/shared";
import { Heap } from "@creel/shared/heap";
import { isMet, type Wish, type Wishes } from "./affinity.ts";
import { filters } from "./filters.ts";
import type { NodeInfo } from "./node-info.ts";
import { type Branch, Fork, type Leaf } from "./pool.ts";
import type { Requirements } from "./requirements.ts";
import type { Usage } from "./usage.ts";

const usageFilters = filters.filter((f) => !f.stable);
const MAX_TASKS = 2 ** 20;
const MAX_SERVICE_TASKS = 2 ** 20;
const MAX_MISSES = 2 ** 10;
const MAX_FAILURES = 1000;

/** The parameters of one selection. */
interface SpreadContext {
  requirements: Requirements;
  now: Millis;
  wishes: Wishes | undefined;
  /** For each branch, the fewest of the service's own wishes that one of its nodes misses. */
  fewestMisses: Map<Branch, number>;
  /** For each branch, its nodes that have tasks of the service or recent failures of it. */
  serviceNodes: Map<Branch, { tasks: number; failing: number; infos: NodeInfo[] }>;
}

/**
 * Selects nodes for successive tasks of a service: by its spread preferences, its affinities, the fewest tasks of the service,
 * other services' affinities, and then the fewest tasks. Nodes on which the service fails repeatedly come last. The caller must reserve a task's
 * resources on each node before it requests the next.
 *
 * Ties are broken by label value and node id, never by the order of a cache: a plan, which starts without caches, has to
 * select the same nodes.
 */
export function* spreadOver(
  usage: Usage,
  requirements: Requirements,
  now: Millis,
  wishes: Wishes | undefined,
): Generator<NodeInfo, void> {
  const pool = usage.pool(requirements);
  const context: SpreadContext = {
    requirements,
    now,
    wishes,
    fewestMisses: new Map(),
    serviceNodes: new Map(),
  };
  for (const info of wishes ? usage.nodes() : []) {
    const count = misses(wishes?.own, info);
    for (let branch: Branch | undefined = pool.candidateOf(info)?.leaf; branch; branch = branch.parent)
      context.fewestMisses.set(branch, Math.min(count, context.fewestMisses.get(branch) ?? count));
  }
  for (const info of usage.nodesWithService(requirements.serviceId)) {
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
  for (const info of nodesOf(pool.root, context)) {
    yield info;
    pool.update(info);
  }
}

function nodesOf(branch: Branch, context: SpreadContext): Generator<NodeInfo, void> {
  return branch instanceof Fork ? nodesOfFork(branch, context) : nodesOfLeaf(branch, context);
}

/**
 * Selects from the branch with the fewest tasks of the service, then by affinity, then from the least busy one. Branches where the service
 * fails on all nodes come last.
 */
function* nodesOfFork(fork: Fork, context: SpreadContext): Generator<NodeInfo, void> {
  const branches = [...fork.branches]
    .filter(([, branch]) => branch.nodes > 0)
    .map(([label, branch]) => {
      const { tasks = 0, failing = 0 } = context.serviceNodes.get(branch) ?? {};
      const misses = context.fewestMisses.get(branch) ?? 0;
      return {
        label,
        branch,
        misses,
        fails: failing >= branch.nodes,
        count: tasks,
        nodes: nodesOf(branch, context),
      };
    });
  const choices = new Heap(branches, (a, b) => {
    if (a.fails !== b.fails) return b.fails;
    const order =
      a.count - b.count ||
      a.misses - b.misses ||
      a.branch.tasks * b.branch.nodes - b.branch.tasks * a.branch.nodes;
    return order === 0 ? a.label < b.label : order < 0;
  });
  for (let choice = choices.first(); choice; choice = choices.first()) {
    const info = choice.nodes.next().value;
    if (!info) {
      choices.removeFirst();
      continue;
    }
    yield info;
    choice.count++;
    choices.updateFirst();
  }
}

/** Selects nodes without tasks of the service first, starting with the emptiest; then the others. */
function* nodesOfLeaf(leaf: Leaf, context: SpreadContext): Generator<NodeInfo, void> {
  const fits = (info: NodeInfo): boolean => usageFilters.every((f) => f.passes(context.requirements, info));
  const used = new Set(context.serviceNodes.get(leaf)?.infos);
  // with affinities, an empty node is not always the best
  if (context.wishes) for (const { info } of leaf.levels.flat()) used.add(info);
  for (let level = leaf.lowestLevel(); level < leaf.levels.length; level++) {
    const candidates = leaf.levels[level] ?? [];
    // Using a node moves it one level up. Counting down, only nodes that were examined already change their positions.
    for (let position = candidates.length - 1; position >= 0; position--) {
      const { info } = candidates[position]!;
      if (used.has(info) || !fits(info)) continue;
      used.add(info);
      yield info;
    }
  }
  const nodes = new Heap(
    [...used].map((info) => ({ info, key: sortKey(info, context) })),
    (a, b) => {
      const order = a.key[0] - b.key[0] || a.key[1] - b.key[1];
      return order === 0 ? a.info.node.id > b.info.node.id : order < 0;
    },
  );
  for (let node = nodes.first(); node; node = nodes.first()) {
    if (!fits(node.info)) {
      nodes.removeFirst();
      continue;
    }
    yield node.info;
    node.key = sortKey(node.info, context);
    nodes.updateFirst();
  }
}

/** Combines a node's failures, the service's affinities and tasks; and other services' affinities and all tasks. */
function sortKey(info: NodeInfo, { requirements, now, wishes }: SpreadContext): [number, number] {
  const failures = Math.min(info.failurePenalty(requirements.serviceId, now), MAX_FAILURES);
  const ofService = clamp(info.tasksOf(requirements.serviceId), MAX_SERVICE_TASKS);
  return [
    (failures * MAX_MISSES + clamp(misses(wishes?.own, info), MAX_MISSES)) * MAX_SERVICE_TASKS + ofService,
    misses(wishes?.ofOthers, info) * MAX_TASKS + clamp(info.tasks, MAX_TASKS),
  ];
}

function misses(wishes: Wish[] | undefined, info: NodeInfo): number {
  return wishes?.filter((wish) => !isMet(wish, info)).length ?? 0;
}

function clamp(n: number, end: number): number {
  return Math.min(Math.max(0, n), end - 1);
}
