import type { EventEmitter } from "node:events";

/** Reads a stream to its end. Throws `tooLarge` once it has more than `max` bytes. */
export async function readAll(
  stream: AsyncIterable<Uint8Array>,
  max = Number.POSITIVE_INFINITY,
  tooLarge?: Error,
): Promise<Buffer> {
  const chunks: Uint8Array[] = [];
  let size = 0;
  for await (const chunk of stream) {
    size += chunk.length;
    if (size > max) throw tooLarge;
    chunks.push(chunk);
  }
  return Buffer.concat(chunks);
}

/** Resolves at the first of these events, or when `signal` aborts, and leaves no listener behind. */
export function firstOf(emitter: EventEmitter, events: string[], signal?: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const done = () => {
      for (const event of events) emitter.off(event, done);
      signal?.removeEventListener("abort", done);
      resolve();
    };
    for (const event of events) emitter.on(event, done);
    signal?.addEventListener("abort", done);
    if (signal?.aborted) done();
  });
}
