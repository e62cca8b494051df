import type { Network, Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import {
  type ChangeSet,
  type Cidr,
  contains,
  isFinished,
  parseCidr,
  parseIp,
  type StoreView,
  type TaskRecord,
} from "../../store/mod.ts";

interface AddressPool {
  used: Set<number>;
  /** Where the search for the next address starts, so that released addresses are not reused immediately. */
  last: number;
}

/** The used addresses of each network, updated with each change of the store. */
export class AddressPools {
  private index = -1;
  private pools = new Map<string, AddressPool>();
  private tentative: { pool: AddressPool; address: number }[] = [];

  /** Updates the pools to the view. Addresses taken since the last call stay used only if the view contains them. */
  sync(view: StoreView, changed: ChangeSet): void {
    const follows = !changed.full && changed.from === this.index;
    this.index = view.index;
    if (!follows) {
      this.rebuild(view);
      return;
    }
    for (const { pool, address } of this.tentative) pool.used.delete(address);
    this.tentative = [];
    for (const { before } of changed.tasks.values()) if (before) this.ofTask(before, false);
    for (const { before } of changed.services.values())
      for (const vip of before?.virtualIps ?? []) this.mark(vip.networkId, vip.address, false);
    for (const { before } of changed.nodes.values()) this.ofNode(before, false);
    for (const { after } of changed.tasks.values()) if (after) this.ofTask(after, true);
    for (const { after } of changed.services.values())
      for (const vip of after?.virtualIps ?? []) this.mark(vip.networkId, vip.address, true);
    for (const { after } of changed.nodes.values()) this.ofNode(after, true);
    for (const [id, { after }] of changed.networks) {
      if (after) this.ofNetwork(after);
      else this.pools.delete(id);
    }
  }

  /** Takes a free address of the subnet, or of the part `ipRange` of it; undefined if there is none. */
  take(networkId: string, subnet: string, ipRange = ""): number | undefined {
    const all = parseCidr(subnet);
    if (!all || all.size > 30) return undefined;
    const range = parseCidr(ipRange) ?? all;
    const pool = this.poolOf(networkId);
    // the first and the last address of the subnet are those of the network and of broadcasts
    const skipped = Number(range.base === all.base);
    const first = (range.base + skipped) | 0;
    const hosts = 2 ** (32 - range.size) - skipped - Number(lastOf(range) === lastOf(all));
    const start = pool.last !== 0 && contains(range, pool.last) ? (pool.last + 1 - first) >>> 0 : 0;
    for (let i = 0; i < hosts; i++) {
      const address = (first + ((start + i) % hosts)) | 0;
      if (pool.used.has(address)) continue;
      pool.used.add(address);
      pool.last = address;
      this.tentative.push({ pool, address });
      return address;
    }
    return undefined;
  }

  /** Takes the requested address; false if it is used or not in the subnet. */
  claim(networkId: string, subnet: string, address: string): boolean {
    const range = parseCidr(subnet);
    const ip = parseIp(address);
    if (!range || ip === undefined || !contains(range, ip)) return false;
    const last = 2 ** (32 - range.size) - 1;
    const offset = (ip - range.base) >>> 0;
    if (offset === 0 || offset === last || this.poolOf(networkId).used.has(ip)) return false;
    this.reserve(networkId, address);
    return true;
  }

  /** Marks an address as used, such as the gateway's. */
  reserve(networkId: string, address: string): void {
    const ip = parseIp(address);
    if (ip === undefined) return;
    const pool = this.poolOf(networkId);
    pool.used.add(ip);
    this.tentative.push({ pool, address: ip });
  }

  private rebuild(view: StoreView) {
    this.pools = new Map();
    this.tentative = [];
    for (const network of view.networks()) this.ofNetwork(network);
    for (const node of view.nodes()) this.ofNode(node, true);
    for (const { virtualIps } of view.services()) {
      for (const vip of virtualIps) this.mark(vip.networkId, vip.address, true);
    }
    let youngest = 0;
    for (const task of view.records()) {
      this.ofTask(task, true);
      if (task.createdAt < youngest) continue;
      youngest = task.createdAt;
      task.taskNetworks.forEach(({ networkId }, n) => {
        this.poolOf(networkId).last = task.addressAt(n);
      });
    }
  }

  private ofNetwork({ id, gateway, spec }: Network) {
    for (const address of [gateway, ...Object.values(spec?.auxAddresses ?? {})]) this.mark(id, address, true);
  }

  private ofTask(task: TaskRecord, taken: boolean) {
    if (isFinished(task)) return;
    task.taskNetworks.forEach(({ networkId }, n) => {
      this.set(networkId, task.addressAt(n), taken);
    });
  }

  private ofNode(node: Node | undefined, taken: boolean) {
    for (const [networkId, address] of Object.entries(node?.addresses ?? {}))
      this.mark(networkId, address, taken);
    for (const { networkId, address } of node?.attachments ?? []) this.mark(networkId, address, taken);
  }

  private mark(networkId: string, address: string, taken: boolean) {
    const ip = parseIp(address);
    if (ip !== undefined) this.set(networkId, ip, taken);
  }

  private set(networkId: string, ip: number, taken: boolean) {
    const { used } = this.poolOf(networkId);
    if (taken) used.add(ip);
    else used.delete(ip);
  }

  private poolOf(networkId: string): AddressPool {
    let pool = this.pools.get(networkId);
    if (!pool) {
      pool = { used: new Set(), last: 0 };
      this.pools.set(networkId, pool);
    }
    return pool;
  }
}

function lastOf({ base, size }: Cidr): number {
  return (base + 2 ** (32 - size) - 1) | 0;
}
