// The one ranking of placements, for new tasks, updates, scale-downs and rebalancing. A service's tasks are spread by:
//
// 1. its spread preferences, outermost first: the branch with the fewest of its tasks, then the one that suits its affinities,
// 2. its affinities,
// 3. the fewest of its tasks on a node.
//
// A new task also avoids nodes on which the service fails repeatedly, or that cannot enforce its limits.
// Ties go by other services' affinities, the node's load (its
// reserved share and number of tasks), and then label value and node id, never by the order of a cache: a plan, which starts without
// caches, has to select the same nodes.

import { compareIds, type Millis } from "@creel/shared";
import { Heap } from "@creel/shared/heap";
import { unenforcedLimits } from "@creel/shared/limits";
import type { TaskRecord } from "../../state/store/mod.ts";
import { isMet, type Wish, type Wishes } from "./affinity.ts";
import { filters } from "./filters.ts";
import type { NodeInfo } from "./node-info.ts";
import { type Branch, Fork, type Leaf, type Pool } from "./pool.ts";
import type { Requirements } from "./requirements.ts";
import type { Usage } from "./usage.ts";

const usageFilters = filters.filter((f) => !f.stable);
const MAX_TASKS = 2 ** 20;
const MAX_LOAD = 2 ** 40;
const MAX_MISSES = 2 ** 10;
const MAX_FAILURES = 1000;

/** What a branch has of the service. `infos`, only of a leaf: its nodes with tasks of it, or with a penalty. */
interface Share {
  tasks: number;
  failing: number;
  infos: NodeInfo[];
}

/** Ranks the nodes for one service, from the usage at the time of its creation. Lower scores are better. */
export class Ranking {
  readonly #requirements: Requirements;
  readonly #now: Millis;
  readonly #wishes: Wishes | undefined;
  readonly #usage: Usage;
  readonly #pool: Pool;
  /** For each branch, the fewest of the service's own wishes that one of its nodes misses. */
  readonly #fewestMisses = new Map<Branch, number>();
  readonly #shares = new Map<Branch, Share>();

  constructor(usage: Usage, requirements: Requirements, now: Millis, wishes: Wishes | undefined) {
    this.#requirements = requirements;
    this.#now = now;
    this.#wishes = wishes;
    this.#usage = usage;
    this.#pool = usage.pool(requirements);
    for (const info of wishes ? usage.nodes() : []) {
      const count = misses(wishes?.own, info);
      for (const branch of this.#branchesOf(info))
        this.#fewestMisses.set(branch, Math.min(count, this.#fewestMisses.get(branch) ?? count));
    }
    const known = usage.nodesWithService(requirements.serviceId);
    const lacking = [...usage.lackingLimits].filter((info) => this.#lacksLimits(info));
    for (const info of lacking.length > 0 ? new Set([...known, ...lacking]) : known) {
      const [tasks, isFailing] = [this.#tasksOn(info), this.#penaltyOf(info) > 0];
      for (const branch of tasks > 0 || isFailing ? this.#branchesOf(info) : []) {
        const share = this.#shares.getOrInsertComputed(branch, () => ({ tasks: 0, failing: 0, infos: [] }));
        share.tasks += tasks;
        share.failing += Number(isFailing);
        if (!(branch instanceof Fork)) share.infos.push(info);
      }
    }
  }

  /** Selects nodes for successive tasks. The caller must reserve a task's resources on each node before it requests the next. */
  *best(): Generator<NodeInfo, void> {
    for (const info of this.#nodesOf(this.#pool.root)) {
      yield info;
      this.#pool.update(info);
    }
  }

  /** A node on which one more task spreads better than on this one, if there is any. */
  betterThan(info: NodeInfo): NodeInfo | undefined {
    // the best node of all may only tie with it, while a neighbour is better
    for (const branch of this.#branchesOf(info)) {
      const [other] = this.#nodesOf(branch);
      if (other && this.compare(other, info) < 0) return other;
    }
    return undefined;
  }

  /** Negative if one more task spreads better on `a` than on `b`. The outermost branches that separate them decide. */
  compare(a: NodeInfo, b: NodeInfo): number {
    const [ofA, ofB] = [this.#branchesOf(a), this.#branchesOf(b)];
    const depth = ofA.findIndex((branch, i) => branch !== ofB[i]);
    const [branchA, branchB] = [ofA[depth], ofB[depth]];
    return branchA && branchB
      ? this.#branchScore(branchA) - this.#branchScore(branchB)
      : this.#nodeScore(a) - this.#nodeScore(b);
  }

  /** Sorts suitable nodes from the best for one more task to the worst. */
  sortNodes(infos: NodeInfo[]): NodeInfo[] {
    return infos.toSorted(
      (a, b) =>
        this.#penaltyOf(a) - this.#penaltyOf(b) ||
        this.compare(a, b) ||
        this.#pool.loadOf(a) - this.#pool.loadOf(b) ||
        compareIds(b.node.id, a.node.id),
    );
  }

  /** How many affinities of other services the node misses. */
  missesOfOthers(info: NodeInfo): number {
    return misses(this.#wishes?.ofOthers, info);
  }

  /**
   * Sorts running tasks in the order in which a new service would take their places, and then by slot. Those on nodes that would
   * get no task come last.
   */
  sort(tasks: TaskRecord[]): TaskRecord[] {
    const places = Map.groupBy(
      tasks.toSorted((a, b) => a.slot - b.slot),
      ({ nodeId }) => this.#usage.node(nodeId),
    );
    const byLeaf = new Map<Branch, Ranked[]>();
    const unsuitable: TaskRecord[][] = [];
    for (const [info, onNode] of places) {
      const leaf = info && this.#pool.candidateOf(info)?.leaf;
      if (!leaf) unsuitable.push(onNode);
      else
        for (const [count, task] of onNode.entries())
          byLeaf.getOrInsert(leaf, []).push({ task, score: 0, nodeScore: this.#nodeScore(info, count) });
    }
    const sorted = (branch: Branch): Ranked[] => {
      const scored = (child: Branch): Ranked[] =>
        sorted(child).map((each, count) => ({ ...each, score: this.#branchScore(child, count) }));
      const all = branch instanceof Fork ? [...branch.branches.values()].flatMap(scored) : byLeaf.get(branch);
      return (
        all?.sort((a, b) => a.score - b.score || a.nodeScore - b.nodeScore || a.task.slot - b.task.slot) ?? []
      );
    };
    const last = unsuitable.flat().sort((a, b) => a.slot - b.slot);
    return [...sorted(this.#pool.root).map(({ task }) => task), ...last];
  }

  #branchScore(branch: Branch, tasks = this.#shares.get(branch)?.tasks ?? 0): number {
    return tasks * MAX_MISSES + clamp(this.#fewestMisses.get(branch) ?? 0, MAX_MISSES);
  }

  #nodeScore(info: NodeInfo, tasks = this.#tasksOn(info)): number {
    return clamp(misses(this.#wishes?.own, info), MAX_MISSES) * MAX_TASKS + clamp(tasks, MAX_TASKS);
  }

  #nodesOf(branch: Branch): Generator<NodeInfo, void> {
    return branch instanceof Fork ? this.#nodesOfFork(branch) : this.#nodesOfLeaf(branch);
  }

  /** Among equal branches, the least busy one comes first. Those in which all nodes have a penalty come last. */
  *#nodesOfFork(fork: Fork): Generator<NodeInfo, void> {
    const branches = [...fork.branches]
      .filter(([, branch]) => branch.nodes > 0)
      .map(([label, branch]) => {
        const { tasks = 0, failing = 0 } = this.#shares.get(branch) ?? {};
        return { label, branch, tasks, fails: failing >= branch.nodes, nodes: this.#nodesOf(branch) };
      });
    const choices = new Heap(branches, (a, b) => {
      if (a.fails !== b.fails) return b.fails;
      const order =
        this.#branchScore(a.branch, a.tasks) - this.#branchScore(b.branch, b.tasks) ||
        a.branch.load / a.branch.nodes - b.branch.load / b.branch.nodes;
      return order === 0 ? a.label < b.label : order < 0;
    });
    for (let choice = choices.first(); choice; choice = choices.first()) {
      const info = choice.nodes.next().value;
      if (!info) {
        choices.removeFirst();
        continue;
      }
      yield info;
      choice.tasks++;
      choices.updateFirst();
    }
  }

  /** Selects nodes without tasks of the service first, starting with the emptiest; then the others. */
  *#nodesOfLeaf(leaf: Leaf): Generator<NodeInfo, void> {
    const fits = (info: NodeInfo): boolean => usageFilters.every((f) => f.passes(this.#requirements, info));
    const used = new Set(this.#shares.get(leaf)?.infos);
    // with affinities, an empty node is not always the best
    if (this.#wishes) for (const { info } of leaf.candidates) used.add(info);
    for (let position = leaf.candidates.length - 1; position >= 0; ) {
      const { info } = leaf.candidates[position]!;
      if (used.has(info) || !fits(info)) {
        position--;
        continue;
      }
      used.add(info);
      // Using a node moves it towards the front, and the next one into its position.
      yield info;
    }
    const nodes = new Heap(
      [...used].map((info) => ({ info, key: this.#sortKey(info) })),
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
      node.key = this.#sortKey(node.info);
      nodes.updateFirst();
    }
  }

  /** Combines a node's penalty with its score; and other services' affinities with its load. */
  #sortKey(info: NodeInfo): [number, number] {
    const failures = Math.min(this.#penaltyOf(info), MAX_FAILURES);
    return [
      failures * MAX_MISSES * MAX_TASKS + this.#nodeScore(info),
      clamp(this.missesOfOthers(info), MAX_MISSES) * MAX_LOAD + this.#pool.loadOf(info),
    ];
  }

  #tasksOn(info: NodeInfo): number {
    return info.tasksOf(this.#requirements.serviceId);
  }

  /** Above 0 for a node to avoid. Failing there is worse than running without a limit. */
  #penaltyOf(info: NodeInfo): number {
    return info.failurePenalty(this.#requirements, this.#now) || Number(this.#lacksLimits(info));
  }

  #lacksLimits(info: NodeInfo): boolean {
    return (
      this.#usage.lackingLimits.has(info) &&
      unenforcedLimits(this.#requirements.spec, info.node.description).length > 0
    );
  }

  /** The branches that contain the node, from the root down; none if the service cannot use the node. */
  #branchesOf(info: NodeInfo): Branch[] {
    const found: Branch[] = [];
    for (let branch: Branch | undefined = this.#pool.candidateOf(info)?.leaf; branch; branch = branch.parent)
      found.push(branch);
    return found.reverse();
  }
}

/** A task with the scores of its place: in the branches that are being merged, and on its node. */
interface Ranked {
  task: TaskRecord;
  score: number;
  nodeScore: number;
}

function misses(wishes: Wish[] | undefined, info: NodeInfo): number {
  return wishes?.filter((wish) => !isMet(wish, info)).length ?? 0;
}

function clamp(n: number, end: number): number {
  return Math.min(Math.max(0, n), end - 1);
}
