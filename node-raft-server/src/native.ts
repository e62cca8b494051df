// Types and loader of the native addon (native/binding). Names of commands and events are those of the Rust side.
import { existsSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { CreelError, ERRORS, type ErrorCode, messageOf } from "@creel/shared";
import type { Peer, RaftStatus } from "./types.ts";

export interface NativeOptions {
  dir: string;
  id: number;
  bootstrap?: Peer[];
  state?: { index: number; data: Uint8Array };
  join?: Peer[];
  electionTicks: number;
  heartbeatTicks: number;
  maxEntryBytes: number;
  logTail: number;
  windowBytes: number;
  minFreeBytes: number;
  reserveBytes: number;
  key?: Uint8Array;
  electionSeed?: number;
  soleAddress?: string;
}

type Members = "voters" | "learners" | "peers";

/** Members are only set if they have changed. */
export type NativeStatus = Omit<RaftStatus, "applied" | Members> & Partial<Pick<RaftStatus, Members>>;

export type NativeEvent =
  | { kind: "send"; to: number; address: string; data: Uint8Array; snapshot: boolean }
  | { kind: "entry"; index: number; term: number; data: Uint8Array }
  | { kind: "snapshot"; index: number; term: number; data: Uint8Array }
  | { kind: "membership"; index: number; voters: number[]; learners: number[]; peers: Peer[] }
  | { kind: "reached"; index: number }
  | { kind: "done"; id: number; index: number }
  | { kind: "read"; id: number; index: number }
  | { kind: "failed"; id: number; code: string; text: string }
  | { kind: "status"; status: NativeStatus }
  | { kind: "fatal"; code: string; text: string }
  | { kind: "wrote"; ms: number }
  | { kind: "log" | "warning"; text: string }
  | { kind: "stopped" };

export interface NativeRaft {
  tick(): void;
  heartbeat(): void;
  propose(id: number, data: Uint8Array): void;
  change(id: number, kind: "learner" | "voter" | "remove", peer: Peer): void;
  readIndex(id: number): void;
  transferLeader(id: number, to: number): void;
  campaign(): void;
  receive(from: number, message: Uint8Array): boolean;
  unreachable(peer: number): void;
  snapshotSent(peer: number, ok: boolean): void;
  consumed(bytes: number): void;
  snapshot(id: number, index: number, data: Uint8Array, keepOld: number): void;
  stop(): void;
  release(): void;
}

/** A Raft node without a thread: it runs when `run` is called. */
export interface SteppedRaft extends NativeRaft {
  /** Executes the pending commands. Events may only be delivered after `syncs` writes have been synced. */
  run(): { events: NativeEvent[]; syncs: number }[];
}

/** An in-memory disk for simulations. */
export interface NativeDisk {
  syncing(): number;
  pending(): number;
  settle(syncs: number): void;
  crash(kept: number): NativeDisk;
  setFree(bytes: number): void;
}

/** Opens a node. `sink` receives its events; the last one is `stopped`. */
export type NodeOpener = (
  options: NativeOptions,
  sink: (events: NativeEvent[]) => void,
) => Promise<NativeRaft>;

interface Addon {
  openNode: NodeOpener;
  openStepped(options: NativeOptions, disk: NativeDisk): SteppedRaft;
  NativeDisk: new () => NativeDisk;
}

let loaded: Addon | undefined;

/** Opens a node that runs on its own thread. */
export const openNode: NodeOpener = (options, sink) => withCreelErrors(() => addon().openNode(options, sink));

/** Opens a node that runs on the caller's thread. */
export function openStepped(options: NativeOptions, disk: NativeDisk): Promise<SteppedRaft> {
  return withCreelErrors(() => addon().openStepped(options, disk));
}

/** Creates an empty in-memory disk. */
export function newDisk(): NativeDisk {
  return new (addon().NativeDisk)();
}

async function withCreelErrors<T>(open: () => T | Promise<T>): Promise<T> {
  try {
    return await open();
  } catch (error) {
    const [, code, text] = /^(\w+):(.*)$/s.exec(messageOf(error)) ?? [];
    throw errorOf(code ?? "internal", text ?? messageOf(error));
  }
}

function addon(): Addon {
  loaded ??= load();
  return loaded;
}

/** Converts an error of the native side. */
export function errorOf(code: string, text: string): CreelError {
  return CreelError.withText(code in ERRORS ? (code as ErrorCode) : "internal", text);
}

function load(): Addon {
  // in a checkout next to src/, in a package next to the bundle
  const candidates = [join(import.meta.dirname, "../raft.node"), join(import.meta.dirname, "raft.node")];
  const path = candidates.find((candidate) => existsSync(candidate));
  if (path === undefined) {
    throw new CreelError("internal", { message: `${candidates[0]} is missing: build it with npm run build` });
  }
  return createRequire(import.meta.url)(path) as Addon;
}
