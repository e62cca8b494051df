// Writes and reads tar archives as streams, for `creel cp`, build contexts, plugins, context files and packages.
import { once } from "node:events";
import { PassThrough, type Readable } from "node:stream";
import { invalid } from "@creel/shared/errors";
import {
  BLOCK,
  damagedArchiveError,
  decodeExtension,
  decodeHeader,
  encodeHeader,
  type Header,
  paddingOf,
} from "./tar-header.ts";

const MAX_EXTENDED_HEADER = 4 << 20;
/** Small entries are sent together. */
const BATCH_BYTES = 128 << 10;
const ZEROS = Buffer.alloc(2 * BLOCK);

/** Receives archive entries one at a time. Large files are passed as streams. */
export type EntrySink = (header: Header, content: Buffer | Readable) => Promise<void>;

/** Streams an archive of the entries that `fill` adds. `fill` is not called until the first read. */
export async function* writeTar(fill: (sink: EntrySink) => Promise<void>): AsyncGenerator<Buffer> {
  const out = new PassThrough();
  const batch: Buffer[] = [];
  let batched = 0;
  async function write(chunk: Buffer): Promise<void> {
    batch.push(chunk);
    batched += chunk.length;
    if (batched < BATCH_BYTES) return;
    batched = 0;
    if (out.errored) throw out.errored;
    const parts = batch.splice(0);
    if (!out.write(parts.length === 1 ? parts[0] : Buffer.concat(parts))) await once(out, "drain");
  }
  const sink: EntrySink = async (header, content) => {
    const size = Buffer.isBuffer(content) ? content.length : (header.size ?? 0);
    // Queue the header without awaiting, because the content stream has no error listener until the loop below.
    batch.push(encodeHeader({ ...header, size }));
    batched += BLOCK;
    let written = 0;
    for await (const chunk of Buffer.isBuffer(content) ? [content] : content) {
      written += chunk.length;
      await write(chunk);
    }
    if (written !== size) throw invalid(`${header.name} changed while it was being read`);
    await write(ZEROS.subarray(0, paddingOf(size)));
  };
  fill(sink).then(
    () => out.end(Buffer.concat([...batch, ZEROS])),
    (error: Error) => out.destroy(error),
  );
  yield* out;
}

/** Reads a stream in parts of given lengths. */
export class ByteReader {
  readonly #chunks: AsyncIterator<Buffer>;
  #chunk: Buffer = Buffer.alloc(0);
  /** The number of bytes read so far. */
  position = 0;

  constructor(source: AsyncIterable<Buffer>) {
    this.#chunks = source[Symbol.asyncIterator]();
  }

  async *stream(length: number): AsyncGenerator<Buffer> {
    const end = this.position + length;
    while (this.position < end) {
      if (await this.isAtEnd()) throw damagedArchiveError("it is incomplete");
      const part = this.#chunk.subarray(0, end - this.position);
      this.#chunk = this.#chunk.subarray(part.length);
      this.position += part.length;
      yield part;
    }
  }

  async read(length: number): Promise<Buffer> {
    return Buffer.concat(await Array.fromAsync(this.stream(length)));
  }

  async skip(length: number): Promise<void> {
    for await (const _ of this.stream(length));
  }

  async isAtEnd(): Promise<boolean> {
    while (this.#chunk.length === 0) {
      const { done, value } = await this.#chunks.next();
      if (done) return true;
      this.#chunk = value;
    }
    return false;
  }
}

/** The entries of an archive. An entry's content can be read until the next one is requested. */
export async function* readTar(archive: Readable): AsyncGenerator<[Header, AsyncIterable<Buffer>]> {
  const reader = new ByteReader(archive);
  let pax: Record<string, string> = {};
  try {
    while (!(await reader.isAtEnd())) {
      const block = await reader.read(BLOCK);
      if (block.every((byte) => byte === 0)) continue;
      const header = decodeHeader(block, pax);
      const end = reader.position + header.size + paddingOf(header.size);
      if (header.type !== "pax") {
        pax = {};
        yield [header, reader.stream(header.size)];
      } else if (header.size > MAX_EXTENDED_HEADER)
        throw damagedArchiveError("an extended header is too large");
      else pax = { ...pax, ...decodeExtension(block, await reader.read(header.size)) };
      await reader.skip(end - reader.position);
    }
  } finally {
    archive.destroy();
  }
}
