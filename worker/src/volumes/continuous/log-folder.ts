// What a receiver has of one chain on its disk, and how much of the database's history that is.

import * as fs from "node:fs";
import { join } from "node:path";
import { writeDurablySync } from "@creel/shared/durable-file";
import type { LogChain, LogLayout, LogPiece } from "@creel/shared/gen/cluster/v1/continuous.ts";
import { removeTreeSync } from "@creel/shared/remove-tree";
import type { Database, Mark } from "./database.ts";
import { databaseOf } from "./servers.ts";

/** The receiver's programs run as nobody. */
export const RECEIVER_OWNER = { uid: 65_534, gid: 65_534 };
/**
 * The file beside a piece's log with a line `TIME POSITION` for the end of each time in which nothing was committed. A recovery to a
 * time stops only at the next commit, and DROP DATABASE removes its files before its commit: so the log is cut there.
 */
export const PAUSES_FILE = "pauses";
/** Each snapshot has all files since the last full piece, and makes those before it needless. */
const PIECE_BYTES = 512 << 20;
const MAX_WAITING_MARKS = 3_600;

/** Whose log it is. */
export interface LogOwner {
  chain: LogChain & { layout: LogLayout };
  series: string;
  clusterId: string;
  writer: string;
}

interface State {
  /** Tells it from an earlier folder of the chain on this node. */
  id: string;
  owner: LogOwner;
  piece: LogPiece;
  /** How far the repository has it. */
  stored: { to: number; until: number };
}

/** The folder of a chain on its receiver. */
export class LogFolder {
  readonly path: string;
  readonly state: State;
  readonly database: Database;
  /** Those of this session whose log has not all arrived. */
  #waiting: Mark[] = [];
  #last: { mark: Mark; isPause: boolean } | undefined;

  private constructor(path: string, state: State) {
    this.path = path;
    this.state = state;
    this.database = databaseOf(state.owner.chain.database);
  }

  /** Undefined if there is none. */
  static open(path: string): LogFolder | undefined {
    const file = join(path, "state.json");
    if (!fs.existsSync(file)) return undefined;
    const folder = new LogFolder(path, JSON.parse(fs.readFileSync(file, "utf8")));
    folder.endSession();
    return folder;
  }

  /** A new one, for the log from the file that has `position`. */
  static create(path: string, owner: LogOwner, position: number, id: string): LogFolder {
    const from = position - (position % owner.chain.layout.segmentBytes);
    const piece = { chainId: owner.chain.id, from, to: from, sure: 0, until: 0 };
    const folder = new LogFolder(path, { id, owner, piece, stored: { to: position, until: 0 } });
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

  /** What is stored: links to the same files, whose names stay while restic reads them. */
  get outgoing(): string {
    return join(this.path, "outgoing");
  }

  /** By how many ms the log that has arrived is behind the database. */
  get lag(): number {
    const oldest = this.#waiting.find(({ committed }) => committed > this.state.piece.to);
    return oldest && this.#last ? this.#last.mark.time - oldest.time : 0;
  }

  /** Makes sure of a file to go on from: without one, the receiver would begin where the database is now. */
  beginSession(): void {
    const { layout } = this.state.owner.chain;
    const { partialSuffix } = this.database;
    const last = this.#files().at(-1);
    if (last && !last.file.endsWith(partialSuffix)) return;
    const name = last?.file ?? this.database.fileAt(layout, this.state.piece.from) + partialSuffix;
    const { O_CREAT, O_WRONLY, O_NOFOLLOW, O_NONBLOCK } = fs.constants;
    const file = fs.openSync(join(this.log, name), O_CREAT | O_WRONLY | O_NOFOLLOW | O_NONBLOCK, 0o600);
    try {
      // also one whose making a crash has cut short
      fs.ftruncateSync(file, layout.segmentBytes);
      fs.fchownSync(file, RECEIVER_OWNER.uid, RECEIVER_OWNER.gid);
    } finally {
      fs.closeSync(file);
    }
  }

  note(mark: Mark): void {
    const { piece } = this.state;
    const before = this.#last;
    const isPause = before?.mark.committed === mark.committed;
    if (before?.isPause && !isPause && before.mark.written <= mark.committed)
      fs.appendFileSync(join(this.outgoing, PAUSES_FILE), `${before.mark.time} ${before.mark.written}\n`);
    this.#last = { mark, isPause };
    piece.to = Math.max(piece.to, mark.received ?? 0);
    if (this.#waiting.length < MAX_WAITING_MARKS) this.#waiting.push(mark);
    for (const { time, committed, written } of this.#waiting) {
      if (committed <= piece.to) piece.until = Math.max(piece.until, time);
      if (written <= piece.to) piece.sure = Math.max(piece.sure, written);
    }
    this.#waiting = this.#waiting.filter(({ committed, written }) => Math.max(committed, written) > piece.to);
  }

  /** Forgets the marks: after a crash, the database writes other records where those were that it had not flushed. */
  endSession(): void {
    const last = this.#last;
    if (last?.isPause && last.mark.written <= this.state.piece.to)
      fs.appendFileSync(join(this.outgoing, PAUSES_FILE), `${last.mark.time} ${last.mark.written}\n`);
    this.#waiting = [];
    this.#last = undefined;
    this.state.piece.to = Math.max(this.state.piece.to, this.#files().at(-1)?.start ?? 0);
  }

  /** Fills {@link outgoing}; returns what it has at least. */
  stage(): LogPiece {
    const piece = { ...this.state.piece };
    const { layout } = this.state.owner.chain;
    // a second look finds the file that the receiver has renamed during the first
    for (const { file, name } of [...this.#files(), ...this.#files()])
      try {
        fs.linkSync(join(this.log, file), join(this.outgoing, name));
      } catch (error) {
        if (!["EEXIST", "ENOENT"].includes((error as NodeJS.ErrnoException).code ?? "")) throw error;
      }
    for (let at = piece.from; at < piece.to; at += layout.segmentBytes)
      fs.accessSync(join(this.outgoing, this.database.fileAt(layout, at)));
    return piece;
  }

  /** Notes that the repository has a piece, and begins the next if that is full or the room is tight. */
  stored({ from, to, until }: LogPiece, isTight = false): void {
    const { state } = this;
    const next = to - (to % state.owner.chain.layout.segmentBytes);
    const isFull = next - from >= (isTight ? 1 : PIECE_BYTES);
    state.stored = { to: Math.max(to, state.stored.to), until };
    if (isFull) state.piece.from = next;
    this.save();
    if (!isFull) return;
    for (const folder of [this.log, this.outgoing])
      for (const { file, start } of this.#files(folder, 0)) if (start < next) fs.rmSync(join(folder, file));
    const pauses = join(this.outgoing, PAUSES_FILE);
    const kept = readPauses(this.outgoing).filter(({ time }) => time >= until);
    fs.writeFileSync(pauses, kept.map(({ time, position }) => `${time} ${position}\n`).join(""));
  }

  save(): void {
    writeDurablySync(join(this.path, "state.json"), JSON.stringify(this.state));
  }

  /** The log's files in order; `name` is the one that each has when it is whole. */
  #files(folder = this.log, from = this.state.piece.from): { file: string; name: string; start: number }[] {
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

/** The lines of a folder's {@link PAUSES_FILE}, but for one that is being written. */
export function readPauses(folder: string): { time: number; position: number }[] {
  const file = join(folder, PAUSES_FILE);
  const text = fs.lstatSync(file, { throwIfNoEntry: false })?.isFile() ? fs.readFileSync(file, "utf8") : "";
  return [...text.matchAll(/^(\d{13}) (\d+)\n/gm)].map(([, time, position]) => ({
    time: Number(time),
    position: Number(position),
  }));
}
