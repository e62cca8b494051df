// A receiver's local WAL directory for one chain. It tracks the current `piece`: the range of WAL positions, and of database
// time, that the segments on disk cover and that the next upload will contain.

import * as fs from "node:fs";
import { join } from "node:path";
import { writeDurablySync } from "@creel/shared/durable-file";
import type { LogChain, LogLayout, LogPiece } from "@creel/shared/gen/cluster/v1/continuous.ts";
import type { Generation } from "@creel/shared/gen/cluster/v1/lineage.ts";
import { pathExists } from "@creel/shared/local-files";
import { removeTreeSync } from "@creel/shared/remove-tree";
import { migrateFile } from "../../migrations.ts";
import type { Database, WalMark } from "./database.ts";
import { databaseOf } from "./servers.ts";

/** The receiver's programs run as nobody. */
export const RECEIVER_OWNER = { uid: 65_534, gid: 65_534 };
/**
 * Stored with the segments: one `TIME POSITION` line for the end of each interval without commits. Point-in-time recovery stops
 * only at the next commit, and DROP DATABASE deletes its files before it commits, so the WAL is truncated at such a position.
 */
export const IDLE_MARKS_FILE = "pauses";
/** Size at which a new WAL range begins. Each upload contains the whole current range, and supersedes earlier uploads of it. */
const MAX_RANGE_BYTES = 512 << 20;
const MAX_WAITING_MARKS = 3_600;

/** Identifies the chain, backup series and cluster that the WAL belongs to. */
export interface WalOwner {
  chain: LogChain & { layout: LogLayout };
  series: string;
  clusterId: string;
  writer: string;
  generation?: Generation | undefined;
}

interface State {
  /** Distinguishes this directory from an earlier one of the same chain on this node. */
  id: string;
  owner: WalOwner;
  piece: LogPiece;
  /** The position and time up to which the WAL has been uploaded. */
  stored: { to: number; until: number };
  /** No upload has gone beyond this position. Saved before each. */
  uploadLimit: number;
}

/** One chain's WAL segments and state on the receiving node. */
export class WalDirectory {
  readonly path: string;
  readonly state: State;
  readonly database: Database;
  /** This session's marks whose WAL has not fully arrived yet. */
  #pendingMarks: WalMark[] = [];
  #last: { mark: WalMark; isIdle: boolean } | undefined;

  private constructor(path: string, state: State) {
    this.path = path;
    this.state = state;
    this.database = databaseOf(state.owner.chain.database);
  }

  /** Undefined if the directory has no saved state. */
  static open(path: string): WalDirectory | undefined {
    const file = join(path, "state.json");
    if (!pathExists(file)) return undefined;
    const state = migrateFile("wal-state", JSON.parse(fs.readFileSync(file, "utf8"))) as State;
    const folder = new WalDirectory(path, state);
    folder.endSession();
    return folder;
  }

  /** Creates an empty directory for the WAL from the segment that contains `position`. */
  static create(path: string, owner: WalOwner, position: number, id: string): WalDirectory {
    const from = position - (position % owner.chain.layout.segmentBytes);
    const piece = { chainId: owner.chain.id, from, to: from, sure: 0, until: 0 };
    const folder = new WalDirectory(path, {
      id,
      owner,
      piece,
      stored: { to: position, until: 0 },
      uploadLimit: from,
    });
    removeTreeSync(path);
    for (const each of [folder.log, folder.outgoing]) fs.mkdirSync(each, { recursive: true, mode: 0o700 });
    fs.chownSync(folder.log, RECEIVER_OWNER.uid, RECEIVER_OWNER.gid);
    folder.save();
    return folder;
  }

  /** Where the receiver writes. */
  get log(): string {
    return join(this.path, "log");
  }

  /** The directory to upload: hard links to the segments, whose names stay stable while restic reads them. */
  get outgoing(): string {
    return join(this.path, "outgoing");
  }

  /** How far the received WAL lags behind the database, in milliseconds. */
  get lag(): number {
    const oldest = this.#pendingMarks.find(({ committed }) => committed > this.state.piece.to);
    return oldest && this.#last ? this.#last.mark.time - oldest.time : 0;
  }

  /** Ensures that there is a segment to resume from. Otherwise the receiver would start at the database's current position. */
  beginSession(): void {
    const { layout } = this.state.owner.chain;
    const { partialSuffix } = this.database;
    const last = this.#segments().at(-1);
    if (last && !last.file.endsWith(partialSuffix)) return;
    const name = last?.file ?? this.database.fileAt(layout, this.state.piece.from) + partialSuffix;
    const { O_CREAT, O_WRONLY, O_NOFOLLOW, O_NONBLOCK } = fs.constants;
    const file = fs.openSync(join(this.log, name), O_CREAT | O_WRONLY | O_NOFOLLOW | O_NONBLOCK, 0o600);
    try {
      // also repairs a segment whose creation was interrupted by a crash
      fs.ftruncateSync(file, layout.segmentBytes);
      fs.fchownSync(file, RECEIVER_OWNER.uid, RECEIVER_OWNER.gid);
    } finally {
      fs.closeSync(file);
    }
  }

  record(mark: WalMark): void {
    const { piece } = this.state;
    const before = this.#last;
    const isIdle = before?.mark.committed === mark.committed;
    if (before?.isIdle && !isIdle && before.mark.written <= mark.committed)
      fs.appendFileSync(join(this.outgoing, IDLE_MARKS_FILE), `${before.mark.time} ${before.mark.written}\n`);
    this.#last = { mark, isIdle };
    piece.to = Math.max(piece.to, mark.received ?? 0);
    if (this.#pendingMarks.length < MAX_WAITING_MARKS) this.#pendingMarks.push(mark);
    for (const { time, committed, written } of this.#pendingMarks) {
      if (committed <= piece.to) piece.until = Math.max(piece.until, time);
      if (written <= piece.to) piece.sure = Math.max(piece.sure, written);
    }
    this.#pendingMarks = this.#pendingMarks.filter(
      ({ committed, written }) => Math.max(committed, written) > piece.to,
    );
  }

  /** Discards pending marks: after a crash, the database reuses the positions of unflushed records. */
  endSession(): void {
    const last = this.#last;
    if (last?.isIdle && last.mark.written <= this.state.piece.to)
      fs.appendFileSync(join(this.outgoing, IDLE_MARKS_FILE), `${last.mark.time} ${last.mark.written}\n`);
    this.#pendingMarks = [];
    this.#last = undefined;
    this.state.piece.to = Math.max(this.state.piece.to, this.#segments().at(-1)?.start ?? 0);
  }

  /** Links the segments into {@link outgoing}, and returns the range that it is guaranteed to contain. */
  stage(): LogPiece {
    const piece = { ...this.state.piece };
    const { layout } = this.state.owner.chain;
    // list twice, to catch a segment that the receiver renamed during the first listing
    for (const { file, name } of [...this.#segments(), ...this.#segments()])
      try {
        fs.linkSync(join(this.log, file), join(this.outgoing, name));
      } catch (error) {
        if (!["EEXIST", "ENOENT"].includes((error as NodeJS.ErrnoException).code ?? "")) throw error;
      }
    for (let at = piece.from; at < piece.to; at += layout.segmentBytes)
      fs.accessSync(join(this.outgoing, this.database.fileAt(layout, at)));
    return piece;
  }

  /** Records an upload. If the range is full or disk space is low, starts a new range and deletes the uploaded segments. */
  recordUpload({ from, to, until }: LogPiece, isLowOnSpace = false): void {
    const { state } = this;
    const next = to - (to % state.owner.chain.layout.segmentBytes);
    const isFull = next - from >= (isLowOnSpace ? 1 : MAX_RANGE_BYTES);
    state.stored = { to: Math.max(to, state.stored.to), until };
    if (isFull) state.piece.from = next;
    this.save();
    if (!isFull) return;
    for (const folder of [this.log, this.outgoing])
      for (const { file, start } of this.#segments(folder, 0))
        if (start < next) fs.rmSync(join(folder, file));
    const pauses = join(this.outgoing, IDLE_MARKS_FILE);
    const kept = readIdleMarks(this.outgoing).filter(({ time }) => time >= until);
    fs.writeFileSync(pauses, kept.map(({ time, position }) => `${time} ${position}\n`).join(""));
  }

  save(): void {
    writeDurablySync(join(this.path, "state.json"), JSON.stringify(this.state));
  }

  /** The segments in order; `name` is the file name without the partial suffix. */
  #segments(
    folder = this.log,
    from = this.state.piece.from,
  ): { file: string; name: string; start: number }[] {
    const { partialSuffix, startOf } = this.database;
    return fs
      .readdirSync(folder, { withFileTypes: true })
      .flatMap((entry) => {
        const file = entry.name;
        const name = file.endsWith(partialSuffix) ? file.slice(0, -partialSuffix.length) : file;
        const start = startOf(this.state.owner.chain.layout, name);
        return entry.isFile() && start !== undefined && start >= from ? { file, name, start } : [];
      })
      .sort((a, b) => a.start - b.start);
  }
}

/** Parses a directory's {@link IDLE_MARKS_FILE}, ignoring an incomplete last line. */
export function readIdleMarks(folder: string): { time: number; position: number }[] {
  const file = join(folder, IDLE_MARKS_FILE);
  const text = fs.lstatSync(file, { throwIfNoEntry: false })?.isFile() ? fs.readFileSync(file, "utf8") : "";
  return [...text.matchAll(/^(\d{13}) (\d+)\n/gm)].map(([, time, position]) => ({
    time: Number(time),
    position: Number(position),
  }));
}
