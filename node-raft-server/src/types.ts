import type { CreelError } from "@creel/shared";

/** An index in the Raft log; a safe integer. */
export type LogIndex = number;

/** A member of the group: its Raft id (a positive safe integer) and its address (host:port). */
export interface Peer {
  id: number;
  address: string;
}

/** An item of the committed stream, in the order of the log. */
export type Committed =
  | { kind: "entry"; index: LogIndex; term: number; data: Uint8Array }
  | { kind: "membership"; index: LogIndex; voters: number[]; learners: number[]; peers: Peer[] }
  /** Replaces the state machine's state. */
  | { kind: "snapshot"; index: LogIndex; term: number; data: Uint8Array };

/** Another member's replication progress, as known to the leader. */
export interface PeerProgress {
  id: number;
  matched: LogIndex;
  /** Whether it has responded within the last election timeout. */
  active: boolean;
  /** Whether a snapshot is being sent to it. */
  snapshot: boolean;
}

/** The duration of a member's recurring stalls: in log writes, and from CPU starvation. */
export interface Stall {
  diskMs: number;
  cpuMs: number;
}

/** A server's state. Indexes and progress are updated with each tick. */
export interface RaftStatus {
  id: number;
  role: "leader" | "follower" | "candidate" | "learner";
  /** The leader's Raft id; 0: no leader. */
  leader: number;
  term: number;
  commit: LogIndex;
  /** The last index that the consumer has applied. */
  applied: LogIndex;
  firstIndex: LogIndex;
  lastIndex: LogIndex;
  snapshotIndex: LogIndex;
  voters: number[];
  learners: number[];
  peers: Peer[];
  /** Empty unless this node is the leader. */
  progress: PeerProgress[];
  /** Proposals fail until there is free disk space again. */
  diskFull: boolean;
  /** This node was removed from the group. */
  removed: boolean;
}

/** A node of a Raft group. Methods reject with a `CreelError`. */
export interface RaftServer {
  /**
   * Replicates an entry. Resolves with its index once it is committed and the consumer of `committed` has applied it (has
   * requested the next item, or called `applied`). Rejects with `not_leader`, `proposal_dropped` (the entry may or may not be
   * committed), `queue_full`, `too_large`, `disk_full` or `stopped`.
   */
  propose(entry: Uint8Array): Promise<LogIndex>;
  /** Resolves once the local consumer has applied everything that was committed before this call. Also works on followers. */
  readIndex(): Promise<LogIndex>;
  /**
   * Everything that is committed: the latest snapshot, if there is one, then the items after it. It starts again after a
   * restart. There is one consumer; a slow one does not block the node, since items beyond a window are read from the log.
   */
  readonly committed: AsyncIterable<Committed>;
  /** The consumer has applied everything up to `index`. Not needed if it applies each item before it requests the next. */
  applied(index: LogIndex): void;
  /**
   * Stores a snapshot of the state machine at `index` and compacts the log except for a tail. `keepOld` (default 0) earlier
   * snapshots are kept.
   */
  snapshot(index: LogIndex, data: Uint8Array, keepOld?: number): Promise<void>;
  /** Adds a member that receives the log but has no vote. */
  addLearner(peer: Peer): Promise<void>;
  /** Makes a learner a voter once it has caught up; rejects with `timeout` if it does not. */
  promote(id: number): Promise<void>;
  /** Removes a member. A leader cannot remove itself: it transfers the leadership and rejects with `not_leader`. */
  remove(id: number): Promise<void>;
  /** Changes a member's address. */
  updatePeer(peer: Peer): Promise<void>;
  /** Transfers the leadership to a voter; resolves when it is the leader. */
  transferLeader(to: number): Promise<void>;
  /** Starts an election without waiting for the election timeout. */
  campaign(): void;
  status(): RaftStatus;
  /** A number that grows while this node receives the log, also in the middle of a long snapshot. */
  received(): number;
  /** The stalls of slow members, among this node and those that have sent it messages. */
  stalls(): (Stall & { id: number })[];
  /**
   * Raises the election timeout to `ticks`. It is never shorter than the configured timeout, and is longer
   * while a member is slow.
   */
  setElectionTicks(ticks: number): void;
  /** Calls `listener` when role, leader, term, members or disk state change. Returns a function that unsubscribes. */
  onStatus(listener: (status: RaftStatus) => void): () => void;
  /** Processes a message from another node; returns false if it was dropped. */
  receive(from: number, message: Uint8Array): boolean;
  /** Resolves when the server has stopped, with the error if it has failed. */
  readonly closed: Promise<CreelError | undefined>;
  /** The error with which `closed` resolves, available as soon as the server fails. */
  readonly failure: CreelError | undefined;
  stop(): Promise<void>;
}

/** What a transport reports to the server. */
export interface Inbound {
  /** Delivers a message from the node `from`; returns false if it was dropped. */
  deliver(from: number, message: Uint8Array, stall?: Stall): boolean;
  /** A part of a long message has arrived. */
  partArrived?(): void;
  /** This node's current stall, which is sent with each message. */
  stall?(): Stall | undefined;
  /** A message to that node was lost. */
  unreachable(id: number): void;
  /** A snapshot to that node has arrived or was lost. */
  snapshotSent(id: number, arrived: boolean): void;
}

/** Sends messages to other nodes. */
export interface Transport {
  /** Never blocks and may drop messages. Reports the end of each snapshot's transfer to `Inbound.snapshotSent`. `to.address` may be empty. */
  send(to: Peer, message: Uint8Array, snapshot: boolean): void;
  /**
   * Announces this node's address to a peer, without a Raft message. For transports whose addresses can
   * change.
   */
  announce?(to: Peer): void;
  close(): void;
}
