import { CreelError, elapsed, isCreelError, sleep } from "@creel/shared";
import type { RaftServer, RaftStatus } from "node-raft-server";
import type { CoreContext } from "../context.ts";
import { openMembership } from "./service.ts";

const LEAVE_TIMEOUT_MS = 20_000;
const RETRY_MS = 200;

/** Candidates for a leadership transfer: the other reachable voters, most up-to-date log first. */
export function successors({ id, voters, progress }: RaftStatus): number[] {
  return progress
    .filter((peer) => peer.id !== id && peer.active && voters.includes(peer.id))
    .sort((a, b) => b.matched - a.matched)
    .map((peer) => peer.id);
}

/** Transfers leadership to a voter that is reachable; rejects with `no_leader` if there is none. */
export async function transferLeadership(raft: RaftServer): Promise<void> {
  const [successor] = successors(raft.status());
  if (successor === undefined) throw new CreelError("no_leader");
  await raft.transferLeader(successor);
}

/** Requests this manager's removal from the Raft group. Does nothing if it is the only voter. */
export async function leaveRaftGroup({ raft, replica, peers, clock }: CoreContext): Promise<void> {
  const deadline = elapsed(clock) + LEAVE_TIMEOUT_MS;
  for (let attempt = 0; ; attempt++) {
    const { id, voters, role, peers: members } = raft.status();
    if (voters.length === 1 && voters[0] === id) return;
    try {
      if (role === "leader") await transferLeadership(raft);
      // A manager that was removed while it was down never learns of a leader, so it asks the others in turn.
      const others = members.filter((member) => member.id !== id);
      const address = replica.leaderAddr() || others[attempt % others.length]?.address;
      if (address === undefined) throw new CreelError("no_leader");
      using peer = openMembership(peers, address, LEAVE_TIMEOUT_MS);
      await peer.calls.leave({});
      return;
    } catch (error) {
      if (raft.status().removed || isCreelError(error, "node_removed")) return;
      if (elapsed(clock) >= deadline) throw error;
      await sleep(clock, RETRY_MS);
    }
  }
}
