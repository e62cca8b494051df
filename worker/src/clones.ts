// A copy of a machine's disk has its node's certificate. Which machine is the node?
//
//   this machine finds                                                  it is
//   a mark on its own disk                                              a clone, until the operator makes it the node
//   another process that answers as the node, at the address that this
//     disk or the managers have recorded                                a clone, and marks its disk
//   that the operator has made another machine the node since           a clone, and marks its disk
//   none of these: at most its address, hardware or data are different  the node
//
// It looks if it lacks its recorded address, and if the leader refuses its session. A clone serves nothing and calls only
// `Clones.Report`, so the mark holds under a leader of any release.

import { type Clock, CreelError, type Millis, maxOf, newId, type Random, sleep } from "@creel/shared";
import {
  type CloneCheckReply,
  type ClonesServer,
  ClonesService,
} from "@creel/shared/gen/cluster/v1/clones.ts";
import { NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import { isOtherProcessAt, type NodeConnection, type NodeConnector } from "@creel/shared/tls";

/** Includes the manager's own call to the node. */
const CALL_TIMEOUT_MS = 2_500;
const REPORT_MS = 10_000;

/** What a machine stores about its right to be the node. */
export interface NodeIdentityState {
  /** The mark of a clone. `beside` is where the node was seen, as host:port; empty if it was not running. */
  clone?: { id: string; beside: string } | undefined;
  /** When the operator made this machine the node. */
  claimedAt?: Millis | undefined;
}

export interface CloneGuardOptions {
  nodeId: string;
  /** The id that this process serves with `serveProcessId`. */
  processId: string;
  /** The node's address according to this machine's disk, host:port. */
  addr: string;
  managers: readonly string[];
  peers: NodeConnector;
  clock: Clock;
  random: Random;
}

/** A machine's side of the table above. */
export class CloneGuard {
  readonly #options: CloneGuardOptions;
  readonly #identityState: NodeIdentityState;

  constructor(options: CloneGuardOptions, identityState: NodeIdentityState) {
    this.#options = options;
    this.#identityState = identityState;
  }

  /** Returns the mark to store if this machine is a clone. */
  async detect(): Promise<NodeIdentityState["clone"]> {
    const { otherAddr, claimedAt } = await this.#look();
    if (otherAddr === "" && claimedAt <= (this.#identityState.claimedAt ?? 0)) return undefined;
    return { id: newId(this.#options.random), beside: otherAddr };
  }

  /** Returns the standing with which this machine is the node. Throws while another machine runs as the node. */
  async claim(): Promise<NodeIdentityState> {
    const { nodeId, clock } = this.#options;
    const { otherAddr, claimedAt } = await this.#look();
    if (otherAddr !== "")
      throw new CreelError("node_copied", { id: nodeId, addr: otherAddr.replace(/:\d+$/, "") });
    // Only a clone's claim shuts out other machines. After a mere change of address, the node's snapshots remain valid.
    if (!this.#identityState.clone) return { claimedAt: this.#identityState.claimedAt };
    return { clone: undefined, claimedAt: Math.max(Math.floor(clock.now()), claimedAt + 1) };
  }

  /** Keeps this clone in `creel status` until `signal` aborts. */
  async report(uplink: () => string, signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      await this.#report(uplink(), false);
      await sleep(this.#options.clock, REPORT_MS, signal);
    }
  }

  /** Removes this clone from `creel status` at once. */
  reportEnd(): Promise<void> {
    return this.#report("", true);
  }

  async #report(uplink: string, hasEnded: boolean): Promise<void> {
    const id = this.#identityState.clone?.id;
    if (id) await this.#askManagers(({ report }) => report({ id, uplink, hasEnded }));
  }

  async #look(): Promise<CloneCheckReply> {
    const { peers, addr, processId } = this.#options;
    const addrs = [...new Set([addr, this.#identityState.clone?.beside || addr])];
    const [replies, ...answers] = await Promise.all([
      this.#askManagers(({ check }) => check({ processId })),
      ...addrs.map((each) => isOtherProcessAt(peers, each, this.#options)),
    ]);
    return {
      otherAddr: addrs.find((_, i) => answers[i]) ?? replies.find((each) => each.otherAddr)?.otherAddr ?? "",
      claimedAt: maxOf([0, ...replies.map(({ claimedAt }) => claimedAt)]),
    };
  }

  /** The replies of the managers that are reachable and have this release. */
  async #askManagers<T>(call: (calls: NodeConnection<ClonesServer>["calls"]) => Promise<T>): Promise<T[]> {
    const { peers, managers } = this.#options;
    const results = await Promise.allSettled(
      managers.map(async (addr) => {
        using peer = peers.open<ClonesServer>(
          ClonesService,
          addr,
          { role: NodeRole.NODE_ROLE_MANAGER },
          CALL_TIMEOUT_MS,
        );
        return await call(peer.calls);
      }),
    );
    return results.flatMap((result) => (result.status === "fulfilled" ? [result.value] : []));
  }
}
