import { isDeepStrictEqual } from "node:util";
import type { NetworkKey } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { ApplyRequest, Balancer, Peer } from "@creel/shared/gen/engine/v1/network.ts";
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

type TableChange = { balancer: string } | { address: string };

/**
 * The endpoints of one overlay network: the backends of each service name and virtual IP, and the node of each address.
 * Changes are numbered, so that each node receives only those it has missed.
 */
export class EndpointTable {
  readonly networkId: string;
  readonly #onChange: (networkId: string) => void;
  readonly #balancers = new Map<string, { balancer: Balancer; text: string }>();
  readonly #peers = new Map<string, OwnedPeer>();
  readonly #byOwner = new Map<string, string[]>();
  #keys: NetworkKey[] = [];
  #log: TableChange[] = [];
  /** Number of changes that were removed from the log. */
  #discarded = 0;

  constructor(networkId: string, onChange: (networkId: string) => void) {
    this.networkId = networkId;
    this.#onChange = onChange;
  }

  /** The version of the table: the number of its last change. */
  get version(): number {
    return this.#discarded + this.#log.length;
  }

  setBalancer(balancer: Balancer): void {
    const text = JSON.stringify(balancer);
    if (this.#balancers.get(balancer.id)?.text === text) return;
    this.#balancers.set(balancer.id, { balancer, text });
    this.#note({ balancer: balancer.id });
  }

  removeBalancer(id: string): void {
    if (this.#balancers.delete(id)) this.#note({ balancer: id });
  }

  /** Replaces the owner's addresses. */
  setPeers(owner: string, nodeId: string, peers: PeerLocation[]): void {
    for (const address of this.#byOwner.get(owner) ?? []) {
      if (peers.some((peer) => peer.address === address) || this.#peers.get(address)?.owner !== owner)
        continue;
      this.#peers.delete(address);
      this.#note({ address });
    }
    if (peers.length === 0) this.#byOwner.delete(owner);
    else
      this.#byOwner.set(
        owner,
        peers.map((peer) => peer.address),
      );
    for (const peer of peers) {
      const known = this.#peers.get(peer.address);
      this.#peers.set(peer.address, { peer, owner, nodeId });
      const { vtep, key } = known?.peer ?? {};
      if (known?.nodeId !== nodeId || vtep !== peer.vtep || !key?.equals(peer.key))
        this.#note({ address: peer.address });
    }
  }

  /** Sets the keys of an encrypted network; if they have changed, all peers are sent again. */
  setKeys(keys: NetworkKey[]): void {
    if (isDeepStrictEqual(keys, this.#keys)) return;
    this.#keys = keys;
    for (const address of this.#peers.keys()) this.#note({ address });
  }

  /** The changes for `nodeId` since version `since` (undefined: the whole table); undefined if there are none. */
  delta(nodeId: string, since: number | undefined): ApplyRequest | undefined {
    if (since === undefined || since < this.#discarded) return this.#full(nodeId);
    if (since >= this.version) return undefined;
    const balancers = new Set<string>();
    const addresses = new Set<string>();
    for (let i = since - this.#discarded; i < this.#log.length; i++) {
      const change = this.#log[i]!;
      if ("balancer" in change) balancers.add(change.balancer);
      else addresses.add(change.address);
    }
    const request = emptyRequest(this.networkId, false);
    for (const id of balancers) {
      const known = this.#balancers.get(id);
      if (known) request.set.push(known.balancer);
      else request.remove.push(id);
    }
    for (const address of addresses) {
      const known = this.#peers.get(address);
      if (known && known.nodeId !== nodeId) request.setPeers.push(this.#peerFor(nodeId, known));
      else request.removePeers.push(address);
    }
    return request;
  }

  #full(nodeId: string): ApplyRequest {
    const request = emptyRequest(this.networkId, true);
    for (const { balancer } of this.#balancers.values()) request.set.push(balancer);
    for (const known of this.#peers.values())
      if (known.nodeId !== nodeId) request.setPeers.push(this.#peerFor(nodeId, known));
    return request;
  }

  #peerFor(receiver: string, { peer, nodeId }: OwnedPeer): Peer {
    return { ...peer, presharedKey: presharedKey(this.#keys, [receiver, nodeId]) };
  }

  #note(change: TableChange): void {
    this.#onChange(this.networkId);
    this.#log.push(change);
    if (this.#log.length <= 2 * LOG_LENGTH) return;
    this.#discarded += this.#log.length - LOG_LENGTH;
    this.#log = this.#log.slice(-LOG_LENGTH);
  }
}

function emptyRequest(networkId: string, full: boolean): ApplyRequest {
  return { networkId, full, set: [], remove: [], setPeers: [], removePeers: [] };
}
