import { append, minOf } from "@creel/shared";
import type { StatusResponse, Vertex } from "@creel/shared/gen/moby/buildkit/v1/control.ts";
import { statusOf } from "./status.ts";

/** Output that is kept until the client reads it, in bytes. */
const MAX_KEPT = 8 << 20;
/** Roughly the largest message that is sent. */
const MAX_MESSAGE = 512 << 10;
const CLIPPED = Buffer.from("[output clipped: the client does not read it fast enough]\n");

/**
 * A build's progress stream, for any number of readers. Messages are buffered until they have been read once;
 * later readers first get each step's latest state.
 */
export class Progress {
  readonly #vertexes = new Map<string, Vertex>();
  /** Messages that at least one reader has not read. The first has the sequence number `#offset`. */
  readonly #entries: StatusResponse[] = [];
  #offset = 0;
  #kept = 0;
  #ended = false;
  readonly #readers = new Set<{ position: number }>();
  readonly #clipped = new Set<string>();
  #wake = Promise.withResolvers<void>();

  /** Adds a message. While the client is not reading, output is dropped with a notice. */
  add(status: StatusResponse): void {
    if (this.#ended) return;
    for (const vertex of status.vertexes) this.#vertexes.set(vertex.digest, vertex);
    if (this.#kept <= MAX_KEPT) this.#clipped.clear();
    else if (status.logs.length > 0) {
      const logs = status.logs.filter(({ vertex }) => !this.#clipped.has(vertex));
      if (logs.length === 0) return;
      for (const { vertex } of logs) this.#clipped.add(vertex);
      status = { ...status, logs: logs.map((log) => ({ ...log, message: CLIPPED })) };
    }
    this.#entries.push(status);
    this.#kept += sizeOf(status);
    this.#notify();
  }

  /** Readers end after the last message. */
  end(): void {
    this.#ended = true;
    this.#notify();
  }

  async *read(signal: AbortSignal): AsyncGenerator<StatusResponse> {
    const reader = { position: this.#offset };
    const late = this.#offset > 0;
    this.#readers.add(reader);
    const onAbort = () => this.#notify();
    signal.addEventListener("abort", onAbort);
    try {
      if (late) yield statusOf({ vertexes: [...this.#vertexes.values()] });
      while (!signal.aborted) {
        const message = this.#take(reader);
        if (message) yield message;
        else if (this.#ended) return;
        else await this.#wake.promise;
      }
    } finally {
      signal.removeEventListener("abort", onAbort);
      this.#readers.delete(reader);
    }
  }

  /** Merges a reader's unread messages, up to a size limit. */
  #take(reader: { position: number }): StatusResponse | undefined {
    const joined = statusOf({});
    let size = 0;
    let i = reader.position - this.#offset;
    for (; i < this.#entries.length && size < MAX_MESSAGE; i++) {
      const entry = this.#entries[i]!;
      append(joined.vertexes, entry.vertexes);
      append(joined.statuses, entry.statuses);
      append(joined.logs, entry.logs);
      append(joined.warnings, entry.warnings);
      size += sizeOf(entry);
    }
    if (i === reader.position - this.#offset) return undefined;
    reader.position = this.#offset + i;
    this.#dropRead();
    return joined;
  }

  #dropRead(): void {
    const position = minOf([...this.#readers].map((reader) => reader.position));
    for (const entry of this.#entries.splice(0, position - this.#offset)) this.#kept -= sizeOf(entry);
    this.#offset = position;
  }

  #notify(): void {
    this.#wake.resolve();
    this.#wake = Promise.withResolvers();
  }
}

function sizeOf({ logs }: StatusResponse): number {
  return logs.reduce((total, { message }) => total + message.length, 100);
}
