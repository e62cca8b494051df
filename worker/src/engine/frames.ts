import { connect } from "node:net";
import { addAbortSignal } from "node:stream";

/** Demultiplexes Docker's stream format from an engine socket. Yields [stream number, data]. */
export async function* framesOf(path: string, signal: AbortSignal): AsyncGenerator<[number, Buffer]> {
  let [pending, stream, left]: [Buffer, number, number] = [Buffer.alloc(0), 0, 0];
  try {
    for await (const chunk of addAbortSignal(signal, connect(path))) {
      pending = pending.length > 0 ? Buffer.concat([pending, chunk]) : chunk;
      while (pending.length >= (left > 0 ? 1 : 8)) {
        if (left === 0)
          [stream, left, pending] = [pending.readUInt8(0), pending.readUInt32BE(4), pending.subarray(8)];
        const data = pending.subarray(0, left);
        [left, pending] = [left - data.length, pending.subarray(data.length)];
        if (data.length > 0) yield [stream, data];
      }
    }
  } finally {
    signal.throwIfAborted();
  }
}
