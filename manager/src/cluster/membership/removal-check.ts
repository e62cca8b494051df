import { type Clock, type Logger, messageOf, type Timer } from "@creel/shared";
import { type MembershipServer, MembershipService } from "@creel/shared/gen/cluster/v1/ca.ts";
import { NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { NodeConnector } from "@creel/shared/tls";
import type { RaftServer } from "node-raft-server";

const CHECK_INTERVAL_MS = 10_000;
const CALL_TIMEOUT_MS = 15_000;

export interface RemovalCheckOptions {
  raft: RaftServer;
  peers: NodeConnector;
  clock: Clock;
  logger: Logger;
  onRemoved: () => void;
}

/**
 * Detects that this manager was removed from the Raft group while it was unreachable: the group no longer sends it
 * anything, so after some time without a leader it asks the other managers.
 */
export class RemovalCheck {
  readonly #options: RemovalCheckOptions;
  #timer: Timer | undefined;
  #stopped = false;
  #attempts = 0;

  constructor(options: RemovalCheckOptions) {
    this.#options = options;
  }

  start(): void {
    if (this.#stopped) return;
    const hadLeader = this.#hasLeader();
    this.#timer = this.#options.clock.after(CHECK_INTERVAL_MS, () => {
      if (hadLeader || this.#hasLeader()) this.start();
      else void this.#check().finally(() => this.start());
    });
  }

  stop(): void {
    this.#stopped = true;
    this.#timer?.cancel();
  }

  #hasLeader(): boolean {
    return this.#options.raft.status().leader !== 0;
  }

  async #check(): Promise<void> {
    const { raft, peers, logger, onRemoved } = this.#options;
    const { id, peers: members } = raft.status();
    const others = members.filter((member) => member.id !== id);
    const other = others[this.#attempts++ % others.length];
    if (!other) return;
    const expected = { role: NodeRole.NODE_ROLE_MANAGER };
    using peer = peers.open<MembershipServer>(MembershipService, other.address, expected, CALL_TIMEOUT_MS);
    try {
      const { removed } = await peer.calls.standing({ raftId: id });
      if (!removed || this.#stopped) return;
      logger.warn({ manager: other.address }, "this manager was removed from the Raft group");
      onRemoved();
    } catch (error) {
      logger.debug(
        { manager: other.address, error: messageOf(error) },
        "cannot check whether this manager was removed from the Raft group",
      );
    }
  }
}
