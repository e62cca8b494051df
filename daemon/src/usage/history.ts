import type { Millis } from "@creel/shared";
import type { HistoryReply, HistoryRequest } from "@creel/shared/gen/cluster/v1/usage.ts";
import { PLOTTED, RESOLUTIONS } from "@creel/shared/usage-series";

/** A series takes 24 KB. At this limit, a new series can only replace a stale one. */
const MAX_SERIES = 200;
const STALE_MS = 15 * 60_000;

/** A ring buffer of mean values for the last `count` time steps. */
class Ring {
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

  at(step: number, column: number): number | undefined {
    const slot = step % this.#count;
    return this.#steps[slot] === step ? this.#means[slot * this.#width + column] : undefined;
  }
}

/** The usage of the last hours, in bounded memory. */
export class UsageHistory {
  /** Ordered from least to most recently written. */
  readonly #series = new Map<string, { rings: Ring[]; writtenAt: Millis }>();
  readonly #columns: readonly string[];
  readonly #absent: number;

  /** `absent` is recorded for missing values; use NaN for "not measured". */
  constructor(columns: readonly string[] = PLOTTED, absent = 0) {
    this.#columns = columns;
    this.#absent = absent;
  }

  /** Records the mean values of a span of time. */
  add(series: string, from: Millis, to: Millis, values: Partial<Record<string, number>>): void {
    if (!this.#series.has(series) && this.#series.size >= MAX_SERIES) {
      const [oldest, { writtenAt }] = this.#series.entries().next().value!;
      if (to - writtenAt < STALE_MS) return;
      this.#series.delete(oldest);
    }
    const rings =
      this.#series.get(series)?.rings ??
      RESOLUTIONS.map(({ step, count }) => new Ring(step, count, this.#columns.length));
    this.#series.delete(series);
    this.#series.set(series, { rings, writtenAt: to });
    const row = this.#columns.map((name) => values[name] ?? this.#absent);
    for (const ring of rings) ring.add(from, to, row);
  }

  /** The sum of some series, up to the last complete step before `now`. */
  read({ series, step, count }: HistoryRequest, now: Millis): HistoryReply {
    const resolution = RESOLUTIONS.findIndex((each) => each.step === step);
    const rings = series.flatMap((name) => this.#series.get(name)?.rings[resolution] ?? []);
    if (rings.length === 0) return { columns: {} };
    const length = Math.min(count, RESOLUTIONS[resolution]!.count);
    const first = Math.floor(now / 1000 / step) - length;
    const sumAt = (at: number, column: number) => {
      const known = rings.flatMap((ring) => ring.at(at, column) ?? []);
      return known.length === 0 ? Number.NaN : known.reduce((a, b) => a + b);
    };
    const columns = this.#columns.map((name, column) => [
      name,
      { values: Array.from({ length }, (_, i) => sumAt(first + i, column)) },
    ]);
    return { columns: Object.fromEntries(columns) };
  }
}
