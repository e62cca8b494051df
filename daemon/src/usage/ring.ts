import type { Millis } from "@creel/shared";

/** A ring buffer of mean values for the last `count` time steps. */
export class RingBuffer {
  readonly #stepMs: number;
  readonly #count: number;
  readonly #width: number;
  /** For each slot: the number of its step since 1970, and the share of that step that was measured. */
  readonly #steps: Uint32Array;
  readonly #measured: Float32Array;
  readonly #means: Float32Array;

  constructor(step: number, count: number, width: number) {
    this.#width = width;
    this.#stepMs = step * 1000;
    // one more for the step that is not complete
    this.#count = count + 1;
    this.#steps = new Uint32Array(this.#count);
    this.#measured = new Float32Array(this.#count);
    this.#means = new Float32Array(this.#count * this.#width);
  }

  add(from: Millis, to: Millis, values: number[]): void {
    const last = Math.floor(to / this.#stepMs);
    for (let step = Math.max(Math.floor(from / this.#stepMs), last - this.#count + 1); step <= last; step++) {
      const share = Math.min(to / this.#stepMs, step + 1) - Math.max(from / this.#stepMs, step);
      if (share <= 0) continue;
      const slot = step % this.#count;
      const before = this.#steps[slot] === step ? this.#measured[slot]! : 0;
      this.#steps[slot] = step;
      this.#measured[slot] = before + share;
      for (const [column, value] of values.entries()) {
        const at = slot * this.#width + column;
        const mean = this.#means[at]!;
        if (before === 0 || Number.isNaN(mean)) this.#means[at] = value;
        else if (!Number.isNaN(value)) this.#means[at] = (mean * before + value * share) / (before + share);
      }
    }
  }

  /** Undefined if nothing was measured in that step. */
  at(step: number): number[] | undefined {
    const slot = step % this.#count;
    if (this.#steps[slot] !== step) return undefined;
    return Array.from(this.#means.subarray(slot * this.#width, (slot + 1) * this.#width));
  }
}
