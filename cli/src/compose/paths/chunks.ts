// Content-defined chunking with a gear hash. Boundaries depend only on the bytes before them, so an edit changes few chunks.
import { hash } from "node:crypto";

const MIN_BYTES = 64 << 10;
/** Each chunk is a Raft log entry, and large entries delay heartbeats. */
const MAX_BYTES = 512 << 10;
/** A chunk ends where this many top bits of the hash are zero: on average 64 KiB after the minimum. */
const BOUNDARY_BITS = 16;

let gear: Int32Array | undefined;

/** Splits data the same way on every client. Other boundaries would restart the services that mount it. */
export function chunksOf(data: Buffer): Buffer[] {
  const chunks: Buffer[] = [];
  for (let rest = data; rest.length > 0; ) {
    const length = firstBoundary(rest.subarray(0, MAX_BYTES));
    chunks.push(rest.subarray(0, length));
    rest = rest.subarray(length);
  }
  return chunks;
}

function firstBoundary(data: Buffer): number {
  gear ??= Int32Array.from({ length: 256 }, (_, byte) =>
    hash("sha256", String(byte), "buffer").readInt32BE(),
  );
  let rolling = 0;
  for (let i = MIN_BYTES; i < data.length; i++) {
    rolling = ((rolling << 1) + (gear[data[i] ?? 0] ?? 0)) | 0;
    if (rolling >>> (32 - BOUNDARY_BITS) === 0) return i + 1;
  }
  return data.length;
}

/** Whether `ids` are the ids of `data` split into fixed-size chunks, which some deployed services have and keep. */
export function isInFixedChunks(data: Buffer, ids: string[]): boolean {
  return (
    ids.length === Math.ceil(data.length / MAX_BYTES) &&
    ids.every((id, i) => id.endsWith(hash("sha256", data.subarray(i * MAX_BYTES, (i + 1) * MAX_BYTES))))
  );
}
