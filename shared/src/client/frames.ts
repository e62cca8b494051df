import type { Readable, Writable } from "node:stream";

const HEADER = 8;
/** The stream on which a daemon reports that it cannot go on. */
const DAEMON_ERROR = 3;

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
    let at = 0;
    const isComplete = () =>
      rest.length >= at + HEADER && rest.length >= at + HEADER + rest.readUInt32BE(at + 4);
    while (isComplete()) {
      const stream = rest[at];
      if (marksEnd && stream === 0) return true;
      // One write for adjacent frames of a stream, since a log has a frame for each line.
      const payloads: Buffer[] = [];
      while (isComplete() && rest[at] === stream) {
        const start = at + HEADER;
        at = start + rest.readUInt32BE(at + 4);
        payloads.push(rest.subarray(start, at));
      }
      if (stream === DAEMON_ERROR) throw new Error(Buffer.concat(payloads).toString().trimEnd());
      await write(
        stream === 2 ? stderr : stdout,
        payloads.length === 1 ? payloads[0]! : Buffer.concat(payloads),
      );
    }
    rest = rest.subarray(at);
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
