import type { Network, Node, Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import {
  type ChangeSet,
  type Cidr,
  isFinished,
  parseCidr,
  parseIp,
  rangesOf,
  type StoreView,
  type TaskRecord,
} from "../../../state/store/mod.ts";
import { HeldAddresses } from "./held-addresses.ts";

interface AddressPool {
  /** How many objects have each address: a waiting task may have that of its predecessor. */
  used: Map<number, number>;
  /** Where the search for the next address starts, so that released addresses are not reused immediately. */
  last: number;
}

/** Counts of a network's allocatable addresses. */
interface Usage {
  used: number;
  total: number;
}

/** The threshold leaves headroom for start-first updates, and avoids immediate reuse of released addresses. */
export function isNearlyFull({ used, total }: Usage): boolean {
  return total > 0 && used >= 0.8 * total;
}

/** The number of allocatable addresses in a network. */
export function sizeOf(network: Network): number {
  return countOf(spansOf(network));
}

/** The used addresses of each network, updated with each change of the store. */
export class AddressPools {
  readonly held = new HeldAddresses();
  private index = -1;
  private pools = new Map<string, AddressPool>();
  private tentative: { pool: AddressPool; address: number }[] = [];

  /** Updates the pools to the view. Addresses taken since the last call stay used only if the view contains them. */
  sync(view: StoreView, changed: ChangeSet): void {
    const isIncremental = !changed.full && changed.from === this.index;
    this.index = view.index;
    this.held.sync(view, changed, isIncremental);
    if (!isIncremental) {
      this.rebuild(view);
      return;
    }
    for (const { pool, address } of this.tentative) count(pool, address, -1);
    this.tentative = [];
    // release all addresses first, since one may have moved to another object
    for (const side of ["before", "after"] as const) {
      const taken = side === "after";
      for (const change of changed.tasks.values()) this.markTask(change[side], taken);
      for (const change of changed.services.values()) this.markService(change[side], taken);
      for (const change of changed.nodes.values()) this.markNode(change[side], taken);
    }
    for (const [id, { after }] of changed.networks) {
      if (after) this.markNetwork(after);
      else this.pools.delete(id);
    }
  }

  /** Takes a free address of the network, for a service if one is named; undefined if there is none. */
  take(network: Network, serviceId = ""): number | undefined {
    const pool = this.poolOf(network.id);
    const spans = spansOf(network);
    const hosts = countOf(spans);
    const start = positionOf(spans, pool.last) + 1;
    const held: number[] = [];
    let address: number | undefined;
    for (let i = 0; i < hosts && address === undefined; i++) {
      const next = addressAt(spans, (start + i) % hosts);
      if (pool.used.has(next)) continue;
      if (this.held.has(network.id, next)) held.push(next);
      else address = next;
    }
    address ??= this.held.reuse(network.id, held, serviceId);
    if (address === undefined) return undefined;
    count(pool, address, 1);
    pool.last = address;
    this.tentative.push({ pool, address });
    return address;
  }

  /** Takes the requested address; false if it is not in a subnet of the network, or has other holders than the `known` ones. */
  claim(network: Network, address: string, known = 0): boolean {
    const ip = parseIp(address);
    if (ip === undefined || positionOf(spansOf(network, ""), ip) < 0) return false;
    if ((this.poolOf(network.id).used.get(ip) ?? 0) > known) return false;
    this.reserve(network.id, address);
    return true;
  }

  usage(network: Network): Usage {
    const spans = spansOf(network);
    const { used } = this.poolOf(network.id);
    const inRange = network.spec?.ipRange
      ? [...used.keys()].filter((ip) => positionOf(spans, ip) >= 0).length
      : used.size;
    return { used: inRange, total: countOf(spans) };
  }

  /** Marks an address as used, such as the gateway's. */
  reserve(networkId: string, address: string): void {
    const ip = parseIp(address);
    if (ip === undefined) return;
    const pool = this.poolOf(networkId);
    count(pool, ip, 1);
    this.tentative.push({ pool, address: ip });
  }

  /** Reads all addresses of the view. */
  rebuild(view: StoreView): void {
    this.pools = new Map();
    this.tentative = [];
    for (const network of view.networks()) this.markNetwork(network);
    for (const node of view.nodes()) this.markNode(node, true);
    for (const service of view.services()) this.markService(service, true);
    let newestCreatedAt = 0;
    for (const task of view.records()) {
      this.markTask(task, true);
      if (task.createdAt < newestCreatedAt) continue;
      newestCreatedAt = task.createdAt;
      task.taskNetworks.forEach(({ networkId }, n) => {
        this.poolOf(networkId).last = task.addressAt(n);
      });
    }
  }

  private markNetwork({ id, gateway, spec }: Network) {
    for (const address of [gateway, ...Object.values(spec?.auxAddresses ?? {})]) this.mark(id, address, true);
  }

  private markService(service: Service | undefined, taken: boolean) {
    for (const { networkId, address } of service?.virtualIps ?? []) this.mark(networkId, address, taken);
  }

  private markTask(task: TaskRecord | undefined, taken: boolean) {
    if (!task || isFinished(task)) return;
    task.taskNetworks.forEach(({ networkId }, n) => {
      this.set(networkId, task.addressAt(n), taken);
    });
  }

  private markNode(node: Node | undefined, taken: boolean) {
    for (const [networkId, address] of Object.entries(node?.addresses ?? {}))
      this.mark(networkId, address, taken);
    for (const { networkId, address } of node?.attachments ?? []) this.mark(networkId, address, taken);
  }

  private mark(networkId: string, address: string, taken: boolean) {
    const ip = parseIp(address);
    if (ip !== undefined) this.set(networkId, ip, taken);
  }

  private set(networkId: string, ip: number, taken: boolean) {
    count(this.poolOf(networkId), ip, taken ? 1 : -1);
  }

  private poolOf(networkId: string): AddressPool {
    return this.pools.getOrInsertComputed(networkId, () => ({ used: new Map(), last: 0 }));
  }
}

function count({ used }: AddressPool, address: number, change: 1 | -1): void {
  const holders = (used.get(address) ?? 0) + change;
  if (holders > 0) used.set(address, holders);
  else used.delete(address);
}

/** Consecutive addresses. */
interface Span {
  first: number;
  count: number;
}

/** The host addresses in the network's subnets, restricted to `ipRange` if it is set. */
function spansOf(network: Network, ipRange = network.spec?.ipRange ?? ""): Span[] {
  if (network.subnet === "") return [];
  return rangesOf(network).flatMap((all) => {
    if (all.size > 30) return [];
    const range = parseCidr(ipRange) ?? all;
    // exclude the network and broadcast addresses
    const skipped = Number(range.base === all.base);
    const count = 2 ** (32 - range.size) - skipped - Number(lastOf(range) === lastOf(all));
    return [{ first: (range.base + skipped) | 0, count }];
  });
}

function countOf(spans: Span[]): number {
  return spans.reduce((sum, { count }) => sum + count, 0);
}

/** The address's index across all spans; -1 if none contains it. */
function positionOf(spans: Span[], address: number): number {
  let before = 0;
  for (const { first, count } of spans) {
    const offset = (address - first) >>> 0;
    if (offset < count) return before + offset;
    before += count;
  }
  return -1;
}

function addressAt(spans: Span[], position: number): number {
  let rest = position;
  for (const { first, count } of spans) {
    if (rest < count) return (first + rest) | 0;
    rest -= count;
  }
  throw new RangeError(`no address at position ${position}`);
}

function lastOf({ base, size }: Cidr): number {
  return (base + 2 ** (32 - size) - 1) | 0;
}
