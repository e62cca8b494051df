// Finds the blocks in which a large file differs between two nodes. rsync finds them too, but can only write a whole new file, or
// overwrite the only good copy. Each file takes one connection:
//
//   standby: a random key, the length of the name (2 bytes), the name
//   source:  the size (6 bytes), or 0 for a file that is left to rsync
//   standby: for each chunk, the digest of each block
//   source:  for each chunk, a byte for each block (1: it differs), and then those blocks
//
// Both sides read zeros beyond the end of their file.
import { createCipheriv } from "node:crypto";
import { constants } from "node:fs";
import type { FileHandle } from "node:fs/promises";
import type { Socket } from "node:net";
import { permanentError } from "./environment.ts";
import { differences, openLarge } from "./patch.ts";

/** The length of the key of {@link fetchBlocks}. */
export const KEY_BYTES = 16;
const DIGEST_BYTES = 16;
const SIZE_BYTES = 6;
const BLOCK_BYTES = 64 << 10;
const BLOCKS_PER_CHUNK = 32;
const CHUNK_BYTES = BLOCKS_PER_CHUNK * BLOCK_BYTES;
const NONCE = Buffer.alloc(12);
const IDLE_MS = 60_000;

/** Serves one request for a file below `root`, or for `root` itself. */
export async function serveBlocks(socket: Socket, root: string): Promise<void> {
  const channel = new Channel(socket);
  const key = await channel.read(KEY_BYTES);
  const name = String(await channel.read((await channel.read(2)).readUInt16BE()));
  await using file = name.split("/").includes("..")
    ? undefined
    : await openLarge(root, name, constants.O_RDONLY);
  const size = (await file?.stat())?.size ?? 0;
  await channel.write(encoded(size, SIZE_BYTES));
  if (!file) return;
  for await (const blocks of chunksOf(file, size)) {
    const theirs = await channel.read(BLOCKS_PER_CHUNK * DIGEST_BYTES);
    const differs = blocks.map(
      (block, i) => !digestOf(block, key).equals(theirs.subarray(i * DIGEST_BYTES, (i + 1) * DIGEST_BYTES)),
    );
    await channel.write(
      Buffer.concat([Buffer.from(differs.map(Number)), ...blocks.filter((_, i) => differs[i])]),
    );
  }
}

/** Reports the pages that turn `base` into the source's file. Returns that file's size, or undefined if it is left to rsync. */
export async function fetchBlocks(
  socket: Socket,
  { name, base, key }: { name: string; base: FileHandle; key: Uint8Array },
  onChange: (position: number, data: Buffer) => Promise<void>,
): Promise<number | undefined> {
  const channel = new Channel(socket);
  await channel.write(Buffer.concat([key, encoded(Buffer.byteLength(name), 2), Buffer.from(name)]));
  const size = (await channel.read(SIZE_BYTES)).readUIntBE(0, SIZE_BYTES);
  if (size === 0) return undefined;
  const sendDigests = async (): Promise<void> => {
    for await (const blocks of chunksOf(base, size))
      await channel.write(Buffer.concat(blocks.map((block) => digestOf(block, key))));
  };
  const receiveBlocks = async (): Promise<void> => {
    const present = Buffer.alloc(BLOCK_BYTES);
    for (let chunk = 0; chunk < size; chunk += CHUNK_BYTES)
      for (const [i, differs] of (await channel.read(BLOCKS_PER_CHUNK)).entries()) {
        if (!differs) continue;
        const position = chunk + i * BLOCK_BYTES;
        const wanted = (await channel.read(BLOCK_BYTES)).subarray(0, Math.max(0, size - position));
        await readPadded(base, present, position);
        for (const [start, end] of differences(wanted, present))
          await onChange(position + start, wanted.subarray(start, end));
      }
  };
  await Promise.all([sendDigests(), receiveBlocks()]);
  return size;
}

/** GMAC is several times faster than SHA-2. Nobody can prepare a collision, since the key is chosen after the data. */
function digestOf(block: Buffer, key: Uint8Array): Buffer {
  const mac = createCipheriv("aes-128-gcm", key, NONCE).setAAD(block);
  mac.final();
  return mac.getAuthTag();
}

/** Yields each chunk's blocks. The buffers are reused for the next chunk. */
async function* chunksOf(file: FileHandle, size: number): AsyncGenerator<Buffer[]> {
  const chunk = Buffer.alloc(CHUNK_BYTES);
  const blocks = Array.from({ length: BLOCKS_PER_CHUNK }, (_, i) =>
    chunk.subarray(i * BLOCK_BYTES, (i + 1) * BLOCK_BYTES),
  );
  for (let position = 0; position < size; position += CHUNK_BYTES) {
    await readPadded(file, chunk, position);
    yield blocks;
  }
}

async function readPadded(file: FileHandle, buffer: Buffer, position: number): Promise<void> {
  let filled = 0;
  while (filled < buffer.length) {
    const { bytesRead } = await file.read(buffer, filled, buffer.length - filled, position + filled);
    if (bytesRead === 0) break;
    filled += bytesRead;
  }
  buffer.fill(0, filled);
}

function encoded(value: number, bytes: number): Buffer {
  const buffer = Buffer.alloc(bytes);
  buffer.writeUIntBE(value, 0, bytes);
  return buffer;
}

/** Reads and writes exact amounts, with back pressure. */
class Channel {
  readonly #socket: Socket;
  readonly #incoming: AsyncIterator<Buffer>;
  #buffered: Buffer = Buffer.alloc(0);

  constructor(socket: Socket) {
    this.#socket = socket.setTimeout(IDLE_MS, () =>
      socket.destroy(permanentError("the other node has stopped responding")),
    );
    this.#incoming = socket[Symbol.asyncIterator]();
  }

  async read(bytes: number): Promise<Buffer> {
    while (this.#buffered.length < bytes) {
      const { done, value } = await this.#incoming.next();
      if (done) throw permanentError("the other node has closed the connection");
      this.#buffered = Buffer.concat([this.#buffered, value]);
    }
    const data = this.#buffered.subarray(0, bytes);
    this.#buffered = this.#buffered.subarray(bytes);
    return data;
  }

  write(data: Buffer): Promise<void> {
    return new Promise((resolve, reject) =>
      this.#socket.write(data, (error) => (error ? reject(error) : resolve())),
    );
  }
}
