import { randomFillSync } from "node:crypto";

/** The source of randomness: {@link systemRandom} in production, {@link seededRandom} in simulations. */
export interface Random {
  /** Uniformly distributed in [0, 1). */
  next(): number;
  /** `n` bytes. */
  bytes(n: number): Uint8Array;
}

/** Small requests are served from a pool, because a call to the kernel is more expensive than the bytes. */
const POOL_BYTES = 4096;
const MAX_POOLED = 64;
const pool = new Uint8Array(POOL_BYTES);
let used = POOL_BYTES;

/** The kernel's randomness. */
export const systemRandom: Random = {
  next() {
    const buffer = randomFillSync(new Uint32Array(2));
    return (buffer[0]! * 2 ** 21 + (buffer[1]! >>> 11)) / 2 ** 53;
  },
  bytes(n) {
    if (n > MAX_POOLED) return randomFillSync(new Uint8Array(n));
    if (used + n > POOL_BYTES) {
      randomFillSync(pool);
      used = 0;
    }
    const bytes = pool.slice(used, used + n);
    // erase returned bytes, which may become secrets
    pool.fill(0, used, used + n);
    used += n;
    return bytes;
  },
};

/** A deterministic generator (SplitMix32); not suitable for secrets. */
export function seededRandom(seed: number): Random {
  let state = seed | 0;
  const word = () => {
    state = (state + 0x9e3779b9) | 0;
    let z = state ^ (state >>> 16);
    z = Math.imul(z, 0x21f0aaad);
    z ^= z >>> 15;
    z = Math.imul(z, 0x735a2d97);
    return (z ^ (z >>> 15)) >>> 0;
  };
  return {
    next: () => word() / 2 ** 32,
    bytes: (n) => Uint8Array.from({ length: n }, () => word() & 0xff),
  };
}
