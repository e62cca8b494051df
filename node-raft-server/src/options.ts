import type { Clock, Logger } from "@creel/shared";
import type { NodeOpener } from "./native.ts";
import type { Inbound, LogIndex, Peer, Transport } from "./types.ts";

/** Options of {@link openRaft}. */
export interface RaftOptions {
  /** The node's own directory. */
  dir: string;
  id: number;
  /** The members of a new group, including this node. Ignored if there is a log. */
  bootstrap?: Peer[];
  /**
   * With `bootstrap`: the initial state of the new group's state machine, and the index at which its log
   * begins.
   */
  state?: { index: LogIndex; data: Uint8Array };
  /** The members of the group that this node joins. Ignored if there is a log. */
  join?: Peer[];
  transport: (inbound: Inbound) => Transport;
  clock: Clock;
  /** Receives the log messages of raft-rs: warnings as such, the rest at level `debug`. */
  logger?: Logger;
  /** Default 100. */
  tickMs?: number;
  /** Ticks without a leader before an election; default 10. */
  electionTicks?: number;
  /** Default 1. */
  heartbeatTicks?: number;
  /** 32 bytes, with which log and snapshots are encrypted at rest. */
  encryptionKey?: Uint8Array;
  /**
   * Replaces a group that has lost its quorum by one with this node only, at this address. All entries in its log count as
   * committed. Must not be used while a majority of the old group is still running.
   */
  forceNewClusterAddress?: string;
  /** Makes election timeouts deterministic. */
  electionSeed?: number;
  /** Opens the native node; by default on its own thread, with its files in `dir`. */
  open?: NodeOpener;
  /** The largest entry; default 8 MiB. */
  maxEntryBytes?: number;
  /** Entries kept before a snapshot, so that slow followers do not need the snapshot; default 1,000, with at most 4 MiB. */
  logTail?: number;
  /** Bytes of `committed` that are buffered for the consumer; default 64 MiB. */
  windowBytes?: number;
  /** With less free disk space, the node transfers its leadership, and rejects proposals once it has no reserve; default 32 MiB. */
  minFreeBytes?: number;
  /**
   * Disk space that is reserved for the log in case other programs fill the disk, at most 5% of it; default
   * none.
   */
  reserveBytes?: number;
  /** How long `promote` waits for a learner to catch up; default 30,000. */
  promoteTimeoutMs?: number;
}
