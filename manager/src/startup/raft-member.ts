import { join } from "node:path";
import { CreelError, invalid, messageOf } from "@creel/shared";
import { FEATURE_LEVEL } from "@creel/shared/features";
import type { JoinReply } from "@creel/shared/gen/cluster/v1/ca.ts";
import { callLeader } from "@creel/shared/tls";
import type { Peer, RaftStatus } from "node-raft-server";
import { newRaftId, openMembership } from "../cluster/membership/service.ts";
import type { Features } from "../feature.ts";
import { dependenciesOf } from "./dependencies.ts";
import type { ManagerOptions } from "./options.ts";
import { stateOfOnlyManager } from "./restored-cluster.ts";

const CALL_TIMEOUT_MS = 20_000;
const JOIN_TIMEOUT_MS = 60_000;
/** Short, because the caller retries and displays the error in the meantime. */
const REJOIN_TIMEOUT_MS = 10_000;
const FORMAT = 1;

/** This manager's Raft id, and the initial configuration to use if it has no log yet. */
export interface RaftMember {
  id: number;
  /** The peers of a new group. */
  bootstrap?: Peer[];
  /** The initial snapshot of a new group. */
  state?: { index: number; data: Uint8Array };
  /** The peers of the existing group to join. */
  join?: Peer[];
}

interface MemberFile {
  format: number;
  raftId: number;
  clusterId: string;
  peers: Peer[];
  /** See {@link retireMember}. */
  isRetired?: boolean;
}

/** Reads the membership that an earlier start of this manager wrote; undefined if there is none. */
export async function readMember(options: ManagerOptions): Promise<RaftMember | undefined> {
  const path = memberPath(options.dataDir);
  const text = await dependenciesOf(options).files.read(path);
  if (text === undefined) return undefined;
  let file: MemberFile;
  try {
    file = JSON.parse(text);
  } catch (error) {
    throw new CreelError("storage_damaged", { path, message: messageOf(error) }, { cause: error });
  }
  if (file.format > FORMAT)
    throw new CreelError("data_format_newer", { path, found: file.format, known: FORMAT });
  if (file.clusterId !== options.identity.current().clusterId) {
    throw new CreelError("storage_damaged", { path, message: `it belongs to cluster ${file.clusterId}` });
  }
  if (file.isRetired && !options.forceNewCluster) return await replaceMember(options, file);
  if (file.isRetired) await writeMember(options, file.raftId, file.peers);
  const isOnlyMember = file.peers.length === 1 && file.peers[0]?.id === file.raftId;
  return isOnlyMember ? { id: file.raftId, bootstrap: file.peers } : { id: file.raftId, join: file.peers };
}

/**
 * Records that the log has lost entries which this member had acknowledged. Its vote could elect a leader without them, so it must never
 * vote again. With two voters there is no such risk: each leader needs the other's vote.
 */
export async function retireMember(
  options: ManagerOptions,
  { id, peers, voters }: RaftStatus,
): Promise<void> {
  if (voters.length !== 2 || !voters.includes(id)) await writeMember(options, id, peers, true);
}

/**
 * Rejoins under a new Raft id. The log is deleted only after a majority has accepted the join, which proves that the state
 * survives.
 */
async function replaceMember(options: ManagerOptions, file: MemberFile): Promise<RaftMember> {
  const known = file.peers.filter(({ id }) => id !== file.raftId).map(({ address }) => address);
  const reply = await requestJoin(options, [...(options.join ?? []), ...known], 0, REJOIN_TIMEOUT_MS).catch(
    (cause: unknown) => {
      throw new CreelError("raft_log_lost", { message: messageOf(cause) }, { cause });
    },
  );
  await dependenciesOf(options).files.removeTree(join(options.dataDir, "raft"));
  return await recordJoin(options, reply);
}

/** Makes this manager a member of a new Raft group or of an existing one, as `options` say. */
export async function newMember(options: ManagerOptions, features: Features): Promise<RaftMember> {
  if (options.create) return await createFirstMember(options);
  if (options.restore) {
    const member = await createFirstMember(options);
    const manager = { raftId: member.id, addr: options.addr };
    return { ...member, state: stateOfOnlyManager(options.restore, manager, features) };
  }
  if (options.join?.length) return await recordJoin(options, await requestJoin(options, options.join, 0));
  throw invalid(`${options.dataDir} holds no manager, and there is no cluster to create or join`);
}

async function createFirstMember(options: ManagerOptions): Promise<RaftMember> {
  const id = newRaftId(options.random);
  const peers = [{ id, address: options.addr }];
  await writeMember(options, id, peers);
  return { id, bootstrap: peers };
}

async function recordJoin(options: ManagerOptions, reply: JoinReply): Promise<RaftMember> {
  const peers = reply.peers.map((peer) => ({ id: peer.raftId, address: peer.addr }));
  await writeMember(options, reply.raftId, peers);
  return { id: reply.raftId, join: peers };
}

/** Joins the Raft group if `raftId` is 0. Otherwise reports the new address of that member. */
export async function requestJoin(
  options: ManagerOptions,
  managers: string[],
  raftId: number,
  retryForMs = JOIN_TIMEOUT_MS,
): Promise<JoinReply> {
  const { addr, clock } = options;
  const { peers } = dependenciesOf(options);
  const retry = { managers, clock, retryForMs, retryUnreachable: true };
  return await callLeader(retry, async (manager) => {
    using peer = openMembership(peers, manager, CALL_TIMEOUT_MS);
    return await peer.calls.join({ addr, raftId, featureLevel: FEATURE_LEVEL });
  });
}

function memberPath(dataDir: string): string {
  return join(dataDir, "raft-member.json");
}

async function writeMember(
  options: ManagerOptions,
  raftId: number,
  peers: Peer[],
  isRetired?: true,
): Promise<void> {
  const { clusterId } = options.identity.current();
  const file: MemberFile = { format: FORMAT, raftId, clusterId, peers, isRetired };
  await dependenciesOf(options).files.write(memberPath(options.dataDir), JSON.stringify(file));
}
