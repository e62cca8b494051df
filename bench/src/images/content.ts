import type { Random } from "../../../shared/src/util/random.ts";

/** The kind of a file's content: text, machine code, or compressed data. */
export type Kind = "text" | "binary" | "packed";

/** Size of the data from which files are cut: far more than the 32 KiB window of gzip. */
const POOL_BYTES = 4 << 20;
const WORDS = 12_000;
const OPCODES = 3000;

/** File contents from a seed, with the compression ratios of usual images: text 0.35, code 0.4. */
export class Content {
  #pools: Record<Kind, Buffer>;

  constructor(random: Random) {
    this.#pools = {
      text: text(random),
      binary: binary(random),
      packed: Buffer.from(random.bytes(POOL_BYTES)),
    };
  }

  /** `size` bytes, in pieces. */
  *pieces(kind: Kind, size: number, random: Random): Generator<Buffer> {
    const pool = this.#pools[kind];
    for (let left = size; left > 0; ) {
      const start = Math.floor(random.next() * (pool.length - 1));
      const piece = pool.subarray(start, start + Math.min(left, 1 << 20));
      left -= piece.length;
      yield piece;
    }
  }
}

/** A random index by Zipf's law: few items are used most of the time. */
const frequent = (random: Random, count: number) => Math.floor(count ** random.next()) - 1;

/** Fills a buffer with the results of `next`, and sometimes repeats a recent piece. */
function fill(random: Random, next: () => Buffer, repeats: number): Buffer {
  const pool = Buffer.alloc(POOL_BYTES);
  for (let at = 0; at < pool.length; ) {
    if (at > 32_768 && random.next() < repeats) {
      const from = at - 64 - Math.floor(random.next() * 30_000);
      at += pool.copy(pool, at, from, from + 8 + Math.floor(random.next() * 48));
    } else {
      at += next().copy(pool, at);
    }
  }
  return pool;
}

function text(random: Random): Buffer {
  const letters = "etaoinshrdlucmfwypvbgkjqxz";
  const letter = () => letters[frequent(random, letters.length + 1)] ?? "e";
  const ends = [" ", " ", " ", " ", ", ", ". ", "\n", " = ", "(", ");\n  "];
  const words = Array.from({ length: WORDS }, () => {
    const length = 2 + Math.floor(random.next() * 9);
    return Array.from({ length }, letter).join("");
  });
  const next = () => words[frequent(random, WORDS + 1)]! + ends[Math.floor(random.next() * ends.length)]!;
  return fill(random, () => Buffer.from(next()), 0.04);
}

function binary(random: Random): Buffer {
  const opcodes = Array.from({ length: OPCODES }, () =>
    Buffer.from(random.bytes(2 + Math.floor(random.next() * 4))),
  );
  const operand = Buffer.alloc(4);
  const next = () => {
    const opcode = opcodes[frequent(random, OPCODES + 1)]!;
    if (random.next() < 0.6) return opcode;
    operand.writeInt32LE(Math.floor(random.next() * 2 ** (4 + random.next() * 14)));
    return Buffer.concat([opcode, operand]);
  };
  return fill(random, next, 0.12);
}
