import { CreelError, elapsed, isCreelError, type Millis, messageOf, newId, sleep } from "@creel/shared";
import { Network, NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { RaftServer } from "node-raft-server";
import { newNode } from "../cluster/ca/service.ts";
import type { CoreContext } from "../cluster/context.ts";
import type { Membership } from "../cluster/membership/service.ts";
import type { Dispatcher } from "../dispatcher/dispatcher.ts";
import type { Replica } from "../state/replica/replica.ts";
import type { ManagerOptions } from "./options.ts";
import { requestJoin } from "./raft-member.ts";

/** How long a new manager waits for each of: a leader, the next part of the log, and its promotion to voter. */
const JOIN_TIMEOUT_MS = 60_000;
/** How long a restarted manager waits for a leader before it serves without one: the others may start later. */
const RESUME_TIMEOUT_MS = 5_000;
/** How long the leader waits for nodes after an outage of the managers. */
const NODES_TIMEOUT_MS = 2_000;
const ADDRESS_RETRY_MS = 2_000;
const POLL_MS = 50;

/** Brings a manager to the point where it can serve. */
export class Startup {
  readonly #options: ManagerOptions;
  readonly #raft: RaftServer;
  readonly #replica: Replica;
  readonly #membership: Membership;
  readonly #stopped: AbortSignal;

  constructor(options: ManagerOptions, { raft, replica, stopped }: CoreContext, membership: Membership) {
    this.#options = options;
    this.#raft = raft;
    this.#replica = replica;
    this.#membership = membership;
    this.#stopped = stopped;
  }

  /** Starts a new manager. Resolves when there is a leader, the store is up to date and this manager is a voter. */
  async join(): Promise<void> {
    await this.#waitForLeader(JOIN_TIMEOUT_MS);
    await this.#bootstrap();
    await this.#catchUp();
    if (this.#options.forceNewCluster) await this.#updateAddress();
    const isVoter = () => {
      const { voters, id, removed } = this.#raft.status();
      if (removed) throw new CreelError("node_removed", { id: this.#nodeId });
      return voters.includes(id);
    };
    if (await this.#waitFor(isVoter, JOIN_TIMEOUT_MS)) return;
    throw CreelError.withText(
      "timeout",
      `the leader did not make this manager a voter within ${JOIN_TIMEOUT_MS / 1000} s; check that the managers can reach ${this.#options.addr}`,
    );
  }

  /** Retries timed-out reads, since receiving and applying the whole log can exceed the read timeout. */
  async #catchUp(): Promise<void> {
    const { clock } = this.#options;
    let received = this.#raft.received();
    let deadline = elapsed(clock) + JOIN_TIMEOUT_MS;
    for (;;) {
      try {
        await this.#replica.linearizableView();
        return;
      } catch (error) {
        if (received !== this.#raft.received()) deadline = elapsed(clock) + JOIN_TIMEOUT_MS;
        received = this.#raft.received();
        if (!isCreelError(error, "timeout") || this.#stopped.aborted || elapsed(clock) >= deadline)
          throw error;
      }
    }
  }

  /** Starts a restarted manager. Resolves when the store is up to date, or after a short wait if there is no leader. */
  async resume(): Promise<void> {
    try {
      await this.#waitForLeader(RESUME_TIMEOUT_MS);
      if (this.#replica.leading) await this.#bootstrap();
      await this.#replica.linearizableView();
      await this.#updateAddress();
    } catch (error) {
      if (!(error instanceof CreelError) || error.code === "stopped") throw error;
      this.#options.logger.warn(
        { error: error.message },
        "no majority of managers is reachable; starting without a leader",
      );
      void this.#updateAddressLater();
    }
  }

  async #updateAddressLater(): Promise<void> {
    const { clock, logger } = this.#options;
    while (!this.#stopped.aborted && !this.#isAddressKnown()) {
      await sleep(clock, ADDRESS_RETRY_MS);
      if (this.#stopped.aborted || this.#raft.status().leader === 0) continue;
      await this.#updateAddress().catch((error: unknown) =>
        logger.warn({ error: messageOf(error) }, "could not record this manager's new address; retrying"),
      );
    }
  }

  /** Whether Raft and the store have this manager's current address. False without a leader, since the store may be stale. */
  #isAddressKnown(): boolean {
    const { id, peers, leader } = this.#raft.status();
    const recorded = this.#replica.view().node(this.#nodeId)?.manager?.addr ?? this.#options.addr;
    const addresses = [peers.find((peer) => peer.id === id)?.address, recorded];
    return leader !== 0 && addresses.every((addr) => addr === this.#options.addr);
  }

  /**
   * After an outage of all managers, the leader waits briefly for the nodes to report which tasks still run. Users would
   * otherwise see no running tasks.
   */
  async waitForNodes(dispatcher: Dispatcher): Promise<void> {
    await this.#waitFor(() => dispatcher.nodesConfirmed, NODES_TIMEOUT_MS);
  }

  get #nodeId(): string {
    return this.#options.identity.current().nodeId;
  }

  /** Writes the first objects of a new cluster, unless the store has them. */
  async #bootstrap(): Promise<void> {
    const { create, addr, random } = this.#options;
    if (!create || this.#replica.view().cluster().id !== "") return;
    const node = newNode(this.#nodeId, NodeRole.NODE_ROLE_MANAGER, create.availability);
    node.manager = { raftId: this.#raft.status().id, addr };
    const spec = { name: "ingress", driver: "overlay", ingress: true };
    await this.#replica.commit([
      { kind: { $case: "putCluster", value: { cluster: create.cluster, ifVersion: 0 } } },
      { kind: { $case: "putNode", value: { node, ifVersion: 0 } } },
      { kind: { $case: "putNetwork", value: { network: Network.fromPartial({ id: newId(random), spec }) } } },
    ]);
  }

  /** Reports this manager's address to the group if it changed across the restart. */
  async #updateAddress(): Promise<void> {
    const { id, peers } = this.#raft.status();
    const { addr } = this.#options;
    if (this.#isAddressKnown()) return;
    if (this.#replica.leading) return await this.#membership.updateOwnAddress(this.#nodeId, addr);
    const others = peers.filter((peer) => peer.id !== id).map((peer) => peer.address);
    const managers = [this.#replica.leaderAddr(), ...others].filter((manager) => manager !== "");
    await requestJoin(this.#options, managers, id);
  }

  async #waitForLeader(timeoutMs: Millis): Promise<void> {
    const hasLeader = () => {
      const { role, leader } = this.#raft.status();
      return role === "leader" ? this.#replica.leading : leader !== 0;
    };
    if (!(await this.#waitFor(hasLeader, timeoutMs))) throw new CreelError("no_leader");
  }

  /** Polls until `condition` is true; returns false after `timeoutMs`. */
  async #waitFor(condition: () => boolean, timeoutMs: Millis): Promise<boolean> {
    const { clock } = this.#options;
    const deadline = elapsed(clock) + timeoutMs;
    while (!condition()) {
      if (elapsed(clock) >= deadline) return false;
      if (this.#stopped.aborted) throw new CreelError("stopped", { what: "this manager" });
      await sleep(clock, POLL_MS);
    }
    return true;
  }
}
