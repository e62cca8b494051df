// A round-robin file with one fixed slot for each time step, so that its size is bounded and nothing has to be deleted.
//
//   slot: checksum (u32), step (u32), length of the rows (u32), rows
//   row:  length of the name (u8), name, one f32 for each column
//
// A slot that is torn, damaged or from another round counts as not measured, and affects no other slot.
import { constants, mkdir, open } from "node:fs/promises";
import { dirname } from "node:path";
import { crc32 } from "node:zlib";
import { unless } from "@creel/shared";

const HEADER_BYTES = 12;
const BLOCK_BYTES = 4_096;
/** The length of a service's id. */
export const MAX_NAME_BYTES = 25;
const SLOTS_PER_READ = 32;

/** A series, and its value in each column. */
export type Row = [series: string, values: number[]];

export interface StepFileLayout {
  columns: readonly string[];
  slots: number;
  /** The most rows in a slot. */
  rows: number;
}

/** The rows of the last time steps. Steps are numbered from 1970. */
export class StepFile {
  readonly #path: string;
  readonly #slots: number;
  readonly #width: number;
  readonly #slotBytes: number;
  /** The start value of the checksums, so that a file with other columns counts as empty. */
  readonly #seed: number;

  constructor(path: string, { columns, slots, rows }: StepFileLayout) {
    this.#path = path;
    this.#slots = slots;
    this.#width = columns.length;
    const bytes = HEADER_BYTES + rows * (1 + MAX_NAME_BYTES + 4 * columns.length);
    this.#slotBytes = Math.ceil(bytes / BLOCK_BYTES) * BLOCK_BYTES;
    this.#seed = crc32(columns.join());
  }

  /** Replaces the slots of these steps. Does not sync: a power failure may lose the latest ones. */
  async write(steps: Iterable<number>, rowsOf: (step: number) => Row[]): Promise<void> {
    await mkdir(dirname(this.#path), { recursive: true, mode: 0o700 });
    await using file = await open(this.#path, constants.O_WRONLY | constants.O_CREAT, 0o600);
    for (const step of steps) {
      const slot = this.#encode(step, rowsOf(step));
      const position = (step % this.#slots) * this.#slotBytes;
      // a full disk first causes a short write, and then an error
      for (let done = 0; done < slot.length; )
        done += (await file.write(slot, done, slot.length - done, position + done)).bytesWritten;
    }
  }

  /** The intact slots of `count` steps from `first` on, with the rows of all series or of `only` some. */
  async *read(first: number, count: number, only?: Set<string>): AsyncGenerator<[step: number, Row[]]> {
    await using file = await open(this.#path, "r").catch(unless("ENOENT"));
    if (!file) return;
    const buffer = Buffer.alloc(SLOTS_PER_READ * this.#slotBytes);
    for (let step = first; step < first + count; ) {
      const index = step % this.#slots;
      const slots = Math.min(SLOTS_PER_READ, this.#slots - index, first + count - step);
      const { bytesRead } = await file.read(buffer, 0, slots * this.#slotBytes, index * this.#slotBytes);
      for (let at = 0; at < slots * this.#slotBytes; at += this.#slotBytes, step++) {
        const rows = this.#decode(step, buffer.subarray(at, Math.min(at + this.#slotBytes, bytesRead)), only);
        if (rows) yield [step, rows];
      }
    }
  }

  #encode(step: number, rows: Row[]): Buffer {
    const slot = Buffer.alloc(this.#slotBytes);
    let end = HEADER_BYTES;
    for (const [series, values] of rows) {
      end = slot.writeUInt8(Buffer.byteLength(series), end);
      end += slot.write(series, end);
      for (const value of values) end = slot.writeFloatLE(value, end);
    }
    slot.writeUInt32LE(step, 4);
    slot.writeUInt32LE(end - HEADER_BYTES, 8);
    slot.writeUInt32LE(crc32(slot.subarray(4, end), this.#seed), 0);
    return slot.subarray(0, end);
  }

  #decode(step: number, slot: Buffer, only: Set<string> | undefined): Row[] | undefined {
    if (slot.length < HEADER_BYTES || slot.readUInt32LE(4) !== step) return undefined;
    const end = HEADER_BYTES + slot.readUInt32LE(8);
    if (end > slot.length || slot.readUInt32LE(0) !== crc32(slot.subarray(4, end), this.#seed))
      return undefined;
    const rows: Row[] = [];
    for (let at = HEADER_BYTES; at < end; ) {
      const valuesAt = at + 1 + slot.readUInt8(at);
      const series = slot.toString("utf8", at + 1, valuesAt);
      if (only?.has(series) ?? true)
        rows.push([
          series,
          Array.from({ length: this.#width }, (_, i) => slot.readFloatLE(valuesAt + 4 * i)),
        ]);
      at = valuesAt + 4 * this.#width;
    }
    return rows;
  }
}
