/** One entry of a log: a line, or a part of a long one. */
export interface LogEntry {
  /** In RFC 3339 with nine decimals, so that times compare as text. */
  time: string;
  /** 1: standard output; 2: standard error. */
  stream: number;
  /** Including the newline, if there is one. */
  text: Buffer;
}

/** The length of a time. */
const TIME = 30;

/** Reads entries from chunks of a log with timestamps. */
export class LogEntryReader {
  #pending = Buffer.alloc(0);

  /** Yields the entries that `chunk` completes. Output of a terminal may have no frames (`raw`). */
  *push(chunk: Uint8Array, raw = false): Generator<LogEntry> {
    const added = Buffer.from(chunk.buffer, chunk.byteOffset, chunk.byteLength);
    const buffer = this.#pending.length === 0 ? added : Buffer.concat([this.#pending, added]);
    let at = 0;
    for (;;) {
      const end = raw ? buffer.indexOf(10, at) + 1 : endOfFrame(buffer, at);
      if (end === 0) break;
      const entry = buffer.subarray(raw ? at : at + 8, end);
      const time = entry.toString("latin1", 0, TIME);
      yield { time, stream: raw ? 1 : buffer.readUInt8(at), text: entry.subarray(TIME + 1) };
      at = end;
    }
    this.#pending = Buffer.from(buffer.subarray(at));
  }
}

/** The end of the frame that begins at `at`; 0 if it is incomplete. */
function endOfFrame(buffer: Buffer, at: number): number {
  if (buffer.length < at + 8) return 0;
  const end = at + 8 + buffer.readUInt32BE(at + 4);
  return end > buffer.length ? 0 : end;
}

/** The time of an entry in nanoseconds since the epoch. */
export function nanosOf(time: string): bigint {
  return BigInt(Date.parse(`${time.slice(0, 19)}Z`)) * 1_000_000n + BigInt(time.slice(20, 29));
}
