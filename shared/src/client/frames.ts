import type { Readable, Writable } from "node:stream";

const HEADER = 8;

/**
 * Splits a stream of Docker's frames into stdout and stderr; resolves at its end. A frame's header has 8 bytes: the
 * first is 1 for stdout or 2 for stderr, the last four are the payload's length. With `marksEnd`, it rejects unless
 * the stream ends with a frame of stream 0.
 */
export async function demultiplex(
  source: Readable,
  stdout: Writable,
  stderr: Writable,
  { head, marksEnd = false }: { head?: Buffer; marksEnd?: boolean } = {},
): Promise<void> {
  let rest: Buffer = head ?? Buffer.alloc(0);
  /** Writes the complete frames in the buffer, and returns true at the end marker. */
  const drain = async (): Promise<boolean> => {
    while (rest.length >= HEADER) {
      const length = rest.readUInt32BE(4);
      if (rest.length < HEADER + length) break;
      if (marksEnd && rest[0] === 0) return true;
      const target = rest[0] === 2 ? stderr : stdout;
      await write(target, rest.subarray(HEADER, HEADER + length));
      rest = rest.subarray(HEADER + length);
    }
    return false;
  };
  if (await drain()) return;
  for await (const chunk of source) {
    rest = rest.length === 0 ? (chunk as Buffer) : Buffer.concat([rest, chunk as Buffer]);
    if (await drain()) return;
  }
  if (marksEnd) throw truncatedOutputError();
}

/** The error for an output stream that closed before the command exited. */
export function truncatedOutputError(): Error {
  return new Error(
    "the connection to the command was lost: its output is incomplete, and it may still be running",
  );
}

/** Resolves when the data is written, so that a slow reader slows the sender down. */
export function write(target: Writable, data: Uint8Array): Promise<void> {
  return new Promise((resolve, reject) => target.write(data, (error) => (error ? reject(error) : resolve())));
}
