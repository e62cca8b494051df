import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import { labelOf } from "./constraints.ts";
import { filters } from "./filters.ts";
import type { NodeInfo } from "./node-info.ts";
import { platformsOf } from "./platform.ts";
import type { Requirements } from "./requirements.ts";

const stableFilters = filters.filter((f) => f.stable);

/** A node of a pool, with its state when it was last updated. */
export interface Candidate {
  readonly info: NodeInfo;
  node: Node;
  leaf: Leaf;
  tasks: number;
}

/** Limit on spread preferences, each of which adds a tree level and a level of recursion. Further ones are ignored. */
const MAX_SPREAD = 256;

/** Nodes with the same values of all spread labels, grouped into levels by their number of tasks. */
export class Leaf {
  readonly parent: Fork | undefined;
  nodes = 0;
  tasks = 0;
  /** Candidates by their number of tasks, each level sorted by node id; levels may be missing or empty. */
  readonly levels: Candidate[][] = [];
  private lowest = 0;

  constructor(parent: Fork | undefined) {
    this.parent = parent;
  }

  /** The lowest level that has nodes. */
  lowestLevel(): number {
    while (this.lowest < this.levels.length && !this.levels[this.lowest]?.length) this.lowest++;
    return this.lowest;
  }

  add(candidate: Candidate): void {
    candidate.tasks = candidate.info.tasks;
    const level = this.levels[candidate.tasks] ?? [];
    this.levels[candidate.tasks] = level;
    level.splice(positionIn(level, candidate), 0, candidate);
    this.lowest = Math.min(this.lowest, candidate.tasks);
    this.addToTotals(1, candidate.tasks);
  }

  remove(candidate: Candidate): void {
    const level = this.levels[candidate.tasks]!;
    level.splice(level.indexOf(candidate, positionIn(level, candidate)), 1);
    this.addToTotals(-1, -candidate.tasks);
  }

  private addToTotals(nodes: number, tasks: number) {
    for (let branch: Branch | undefined = this; branch; branch = branch.parent) {
      branch.nodes += nodes;
      branch.tasks += tasks;
    }
  }
}

/** The number of the level's nodes with a smaller id. */
function positionIn(level: Candidate[], { node }: Candidate): number {
  let low = 0;
  let high = level.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (level[middle]!.node.id < node.id) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** Branches by the value of one spread label. */
export class Fork {
  readonly parent: Fork | undefined;
  nodes = 0;
  tasks = 0;
  readonly branches = new Map<string, Branch>();

  constructor(parent: Fork | undefined) {
    this.parent = parent;
  }
}

export type Branch = Leaf | Fork;

/**
 * The nodes that pass the stable filters for certain requirements, ordered for spreading. A pool is reused by all
 * services with the same constraints, and in later rounds; only changed nodes are examined again.
 */
export class Pool {
  readonly root: Branch;
  private readonly requirements: Requirements;
  private readonly spread: string[];
  private readonly candidates = new Map<NodeInfo, Candidate>();

  constructor(requirements: Requirements, infos: Iterable<NodeInfo>) {
    this.requirements = requirements;
    this.spread = requirements.spec.placement?.spread.slice(0, MAX_SPREAD) ?? [];
    this.root = this.spread.length > 0 ? new Fork(undefined) : new Leaf(undefined);
    for (const info of infos) this.update(info);
  }

  get size(): number {
    return this.candidates.size;
  }

  candidateOf(info: NodeInfo): Candidate | undefined {
    return this.candidates.get(info);
  }

  /** Updates the node after a change. */
  update(info: NodeInfo): void {
    const candidate = this.candidates.get(info);
    if (candidate && candidate.node === info.node && !info.removed) {
      if (candidate.tasks === info.tasks) return;
      candidate.leaf.remove(candidate);
      candidate.leaf.add(candidate);
      return;
    }
    if (candidate) {
      candidate.leaf.remove(candidate);
      this.candidates.delete(info);
    }
    if (info.removed || !stableFilters.every((f) => f.passes(this.requirements, info))) return;
    const leaf = this.leafFor(info.node);
    const added = { info, node: info.node, leaf, tasks: 0 };
    leaf.add(added);
    this.candidates.set(info, added);
  }

  private leafFor(node: Node): Leaf {
    let branch = this.root;
    for (let depth = 0; branch instanceof Fork; depth++) {
      const value = labelOf(node, this.spread[depth]!) ?? "";
      let next = branch.branches.get(value);
      if (!next) {
        next = depth + 1 < this.spread.length ? new Fork(branch) : new Leaf(branch);
        branch.branches.set(value, next);
      }
      branch = next;
    }
    return branch;
  }
}

/** The cache key of the pool for these requirements. */
export function poolKey({ spec, plugins, encrypted, ipv6 }: Requirements): string {
  const { constraints = [], spread = [] } = spec.placement ?? {};
  const platforms = platformsOf(spec);
  return JSON.stringify([constraints, platforms, spread, plugins, encrypted, ipv6]);
}
