import { isDeepStrictEqual } from "node:util";
import type { BackendChange } from "@creel/shared/gen/cluster/v1/dispatcher.ts";
import type { NetworkKey } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { ApplyRequest, Backend, Balancer, Peer } from "@creel/shared/gen/engine/v1/network.ts";
import type { AnnouncementKeyIssuer } from "./announcement-keys.ts";
import { presharedKey } from "./preshared-key.ts";

/** Minimum number of changes kept; nodes that are further behind receive the whole table. */
const LOG_LENGTH = 4_096;

/** The part of a peer that is the same for all nodes that receive it. */
export type PeerLocation = Omit<Peer, "presharedKey">;

interface OwnedPeer {
  peer: PeerLocation;
  /** Task, container or node id. An address that was reassigned is not removed together with its previous owner. */
  owner: string;
  nodeId: string;
}

interface KnownBalancer {
  balancer: Balancer;
  /** The balancer serialized without its backends, for comparisons. */
  text: string;
  /** By address. */
  backends: Map<string, Backend>;
}

/** With `backend`, only the balancer's backend with that address has changed. */
type TableChange = { balancer: string; backend?: string } | { address: string } | "announcement-keys";

/**
 * The endpoints of one overlay network: the backends of each service name and virtual IP, and the node of each address.
 * Changes are numbered, so that each node receives only those it has missed.
 */
export class EndpointTable {
  readonly networkId: string;
  readonly #onChange: (networkId: string) => void;
  readonly #issuer: AnnouncementKeyIssuer | undefined;
  readonly #balancers = new Map<string, KnownBalancer>();
  readonly #peers = new Map<string, OwnedPeer>();
  readonly #byOwner = new Map<string, string[]>();
  #keys: NetworkKey[] = [];
  #log: TableChange[] = [];
  /** Number of changes that were removed from the log. */
  #discarded = 0;

  constructor(networkId: string, onChange: (networkId: string) => void, issuer?: AnnouncementKeyIssuer) {
    this.networkId = networkId;
    this.#onChange = onChange;
    this.#issuer = issuer;
  }

  /** The version of the table: the number of its last change. */
  get version(): number {
    return this.#discarded + this.#log.length;
  }

  setBalancer(balancer: Balancer): void {
    const { id } = balancer;
    const text = JSON.stringify({ ...balancer, backends: [] });
    const backends = new Map(balancer.backends.map((backend) => [backend.address, backend]));
    const before = this.#balancers.get(id);
    this.#balancers.set(id, { balancer, text, backends });
    if (before?.text !== text) {
      this.#recordChange({ balancer: id });
      return;
    }
    for (const [backend, now] of backends)
      if (!isSame(now, before.backends.get(backend))) this.#recordChange({ balancer: id, backend });
    for (const backend of before.backends.keys())
      if (!backends.has(backend)) this.#recordChange({ balancer: id, backend });
  }

  removeBalancer(id: string): void {
    if (this.#balancers.delete(id)) this.#recordChange({ balancer: id });
  }

  /** Replaces the owner's addresses. */
  setPeers(owner: string, nodeId: string, peers: PeerLocation[]): void {
    const addresses = peers.map(({ address }) => address);
    for (const address of this.#byOwner.get(owner) ?? []) {
      if (addresses.includes(address) || this.#peers.get(address)?.owner !== owner) continue;
      this.#peers.delete(address);
      this.#recordChange({ address });
    }
    if (peers.length === 0) this.#byOwner.delete(owner);
    else this.#byOwner.set(owner, addresses);
    for (const peer of peers) {
      const known = this.#peers.get(peer.address);
      this.#peers.set(peer.address, { peer, owner, nodeId });
      const { vtep, key } = known?.peer ?? {};
      if (known?.nodeId !== nodeId || vtep !== peer.vtep || !key?.equals(peer.key))
        this.#recordChange({ address: peer.address });
    }
  }

  /** Sets the keys of an encrypted network; if they have changed, all peers are sent again. */
  setKeys(keys: NetworkKey[]): void {
    if (isDeepStrictEqual(keys, this.#keys)) return;
    this.#keys = keys;
    for (const address of this.#peers.keys()) this.#recordChange({ address });
  }

  renewAnnouncementKeys(): void {
    this.#recordChange("announcement-keys");
  }

  /**
   * The changes for `nodeId` since version `since` (undefined: the whole table); undefined if there are none. A balancer of which only
   * backends have changed is added to `backendChanges` instead, if that is given.
   */
  delta(
    nodeId: string,
    since: number | undefined,
    backendChanges?: BackendChange[],
  ): ApplyRequest | undefined {
    if (since === undefined || since < this.#discarded) return this.#full(nodeId);
    if (since >= this.version) return undefined;
    const balancers = new Set<string>();
    const backends = new Map<string, Set<string>>();
    const addresses = new Set<string>();
    const request = emptyRequest(this.networkId, false);
    for (const change of this.#log.slice(since - this.#discarded)) {
      if (change === "announcement-keys")
        request.announcementKeys = this.#issuer?.keysFor(nodeId, this.networkId);
      else if ("address" in change) addresses.add(change.address);
      else if (change.backend === undefined || !backendChanges) balancers.add(change.balancer);
      else backends.getOrInsertComputed(change.balancer, () => new Set()).add(change.backend);
    }
    for (const id of balancers) {
      const known = this.#balancers.get(id);
      if (known) request.set.push(known.balancer);
      else request.remove.push(id);
    }
    for (const [id, changed] of backends)
      if (!balancers.has(id)) backendChanges?.push(this.#backendChange(id, changed));
    for (const address of addresses) {
      const known = this.#peers.get(address);
      if (known && known.nodeId !== nodeId) request.setPeers.push(this.#peerFor(nodeId, known));
      else request.removePeers.push(address);
    }
    return request;
  }

  #backendChange(balancerId: string, addresses: Set<string>): BackendChange {
    const change: BackendChange = { networkId: this.networkId, balancerId, set: [], remove: [] };
    for (const address of addresses) {
      const backend = this.#balancers.get(balancerId)?.backends.get(address);
      if (backend) change.set.push(backend);
      else change.remove.push(address);
    }
    return change;
  }

  #full(nodeId: string): ApplyRequest {
    const request = emptyRequest(this.networkId, true);
    request.announcementKeys = this.#issuer?.keysFor(nodeId, this.networkId);
    for (const { balancer } of this.#balancers.values()) request.set.push(balancer);
    for (const known of this.#peers.values())
      if (known.nodeId !== nodeId) request.setPeers.push(this.#peerFor(nodeId, known));
    return request;
  }

  #peerFor(receiver: string, { peer, nodeId }: OwnedPeer): Peer {
    return { ...peer, presharedKey: presharedKey(this.#keys, [receiver, nodeId]) };
  }

  #recordChange(change: TableChange): void {
    this.#onChange(this.networkId);
    this.#log.push(change);
    if (this.#log.length <= 2 * LOG_LENGTH) return;
    this.#discarded += this.#log.length - LOG_LENGTH;
    this.#log = this.#log.slice(-LOG_LENGTH);
  }
}

function isSame({ names, replica }: Backend, other: Backend | undefined): boolean {
  return (
    names.length === other?.names.length &&
    replica === other.replica &&
    names.every((name, i) => name === other.names[i])
  );
}

function emptyRequest(networkId: string, full: boolean): ApplyRequest {
  return { networkId, full, set: [], remove: [], setPeers: [], removePeers: [] };
}
