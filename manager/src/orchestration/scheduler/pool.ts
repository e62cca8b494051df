import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import { labelOf } from "./constraints.ts";
import { filters } from "./filters.ts";
import type { NodeInfo } from "./node-info.ts";
import { platformsOf } from "./platform.ts";
import { hasSize, type Requirements } from "./requirements.ts";

const stableFilters = filters.filter((f) => f.stable);

/** A node of a pool, with its state when it was last updated. */
export interface Candidate {
  readonly info: NodeInfo;
  node: Node;
  leaf: Leaf;
  load: number;
}

/** Limit on spread preferences, each of which adds a tree level and a level of recursion. Further ones are ignored. */
const MAX_SPREAD = 256;

/** Nodes with the same values of all spread labels. */
export class Leaf {
  readonly parent: Fork | undefined;
  nodes = 0;
  load = 0;
  /** The busiest first, and then by node id. */
  readonly candidates: Candidate[] = [];

  constructor(parent: Fork | undefined) {
    this.parent = parent;
  }

  add(candidate: Candidate): void {
    this.candidates.splice(this.positionOf(candidate), 0, candidate);
    this.addToTotals(1, candidate.load);
  }

  remove(candidate: Candidate): void {
    // usually the least busy one has got a task
    if (this.candidates.at(-1) === candidate) this.candidates.pop();
    else this.candidates.splice(this.candidates.indexOf(candidate, this.positionOf(candidate)), 1);
    this.addToTotals(-1, -candidate.load);
  }

  /** The number of candidates that come before this one. */
  private positionOf({ node, load }: Candidate): number {
    let low = 0;
    let high = this.candidates.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      const other = this.candidates[middle]!;
      if (other.load > load || (other.load === load && other.node.id < node.id)) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  private addToTotals(nodes: number, load: number) {
    for (let branch: Branch | undefined = this; branch; branch = branch.parent) {
      branch.nodes += nodes;
      branch.load += load;
    }
  }
}

/** Branches by the value of one spread label. */
export class Fork {
  readonly parent: Fork | undefined;
  nodes = 0;
  load = 0;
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
  private readonly hasSize: boolean;
  private readonly candidates = new Map<NodeInfo, Candidate>();

  constructor(requirements: Requirements, infos: Iterable<NodeInfo>) {
    this.requirements = requirements;
    this.spread = requirements.spec.placement?.spread.slice(0, MAX_SPREAD) ?? [];
    this.hasSize = hasSize(requirements.spec);
    this.root = this.spread.length > 0 ? new Fork(undefined) : new Leaf(undefined);
    for (const info of infos) this.update(info);
  }

  get size(): number {
    return this.candidates.size;
  }

  candidateOf(info: NodeInfo): Candidate | undefined {
    return this.candidates.get(info);
  }

  loadOf(info: NodeInfo): number {
    return info.load(this.hasSize);
  }

  /** Updates the node after a change. */
  update(info: NodeInfo): void {
    const candidate = this.candidates.get(info);
    const load = this.loadOf(info);
    if (candidate && candidate.node === info.node && !info.removed) {
      if (candidate.load === load) return;
      candidate.leaf.remove(candidate);
      candidate.load = load;
      candidate.leaf.add(candidate);
      return;
    }
    if (candidate) {
      candidate.leaf.remove(candidate);
      this.candidates.delete(info);
    }
    if (info.removed || !stableFilters.every((f) => f.passes(this.requirements, info))) return;
    const leaf = this.leafFor(info.node);
    const added = { info, node: info.node, leaf, load };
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
export function poolKey({ spec, plugins, encrypted, ipv6, engine }: Requirements): string {
  const { constraints = [], spread = [] } = spec.placement ?? {};
  const platforms = platformsOf(spec);
  return JSON.stringify([constraints, platforms, spread, plugins, encrypted, ipv6, engine, hasSize(spec)]);
}
