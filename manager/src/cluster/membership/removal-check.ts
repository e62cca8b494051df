import { messageOf, sleep } from "@creel/shared";
import type { CoreContext } from "../context.ts";
import { openMembership } from "./service.ts";

const CHECK_INTERVAL_MS = 10_000;
const CALL_TIMEOUT_MS = 15_000;

/**
 * Detects that this manager was removed from the Raft group while it was unreachable: the group no longer sends it
 * anything, so after some time without a leader it asks the other managers.
 */
export async function watchForRemoval(context: CoreContext, onRemoved: () => void): Promise<void> {
  const { raft, peers, clock, logger, stopped } = context;
  const hasLeader = (): boolean => raft.status().leader !== 0;
  let attempts = 0;
  while (!stopped.aborted) {
    const hadLeader = hasLeader();
    await sleep(clock, CHECK_INTERVAL_MS, stopped);
    if (stopped.aborted || hadLeader || hasLeader()) continue;
    const { id, peers: members } = raft.status();
    const others = members.filter((member) => member.id !== id);
    const manager = others[attempts++ % others.length]?.address;
    if (manager === undefined) continue;
    try {
      using peer = openMembership(peers, manager, CALL_TIMEOUT_MS);
      const { removed } = await peer.calls.standing({ raftId: id });
      if (!removed || stopped.aborted) continue;
      logger.warn({ manager }, "this manager was removed from the Raft group");
      onRemoved();
    } catch (error) {
      logger.debug(
        { manager, error: messageOf(error) },
        "cannot check whether this manager was removed from the Raft group",
      );
    }
  }
}
