import { type Clock, elapsed } from "@creel/shared";
import type { Stall } from "./types.ts";

/** Shorter delays are normal. The native side uses the same two constants to report slow writes. */
const MIN_STALL_MS = 250;
const RECENT_WRITES = 4;
const MEMORY_MS = 30_000;
const MAX_TIMEOUT_MS = 60_000;
/** An election needs a write of the candidate and one of a voter, and each may have to wait for an earlier write. */
const WRITES_PER_TIMEOUT = 4;
const CPU_STALLS_PER_TIMEOUT = 2;

/** The n-th longest delay, so that a single pause changes nothing. */
function nthLongest(delays: number[], n: number): number {
  const ms = delays.toSorted((a, b) => b - a)[n - 1] ?? 0;
  return ms < MIN_STALL_MS ? 0 : Math.round(Math.min(ms, MAX_TIMEOUT_MS));
}

/**
 * Adapts the election timeout to the slowest member. With a fixed timeout, slow members would cause repeated
 * elections.
 */
export class Pace {
  /** The timeout while no member is slow. */
  minimumMs: number;
  readonly #clock: Clock;
  readonly #id: number;
  #writes: number[] = [];
  #lateTicks: { at: number; ms: number }[] = [];
  #own: Stall | undefined;
  readonly #others = new Map<number, { at: number; stall: Stall }>();

  constructor(id: number, minimumMs: number, clock: Clock) {
    this.#id = id;
    this.minimumMs = minimumMs;
    this.#clock = clock;
  }

  /** Undefined unless this member is slow. */
  get own(): Stall | undefined {
    return this.#own;
  }

  get timeoutMs(): number {
    const needs = this.stalls().map(
      ({ diskMs, cpuMs }) => WRITES_PER_TIMEOUT * diskMs + CPU_STALLS_PER_TIMEOUT * cpuMs,
    );
    return Math.min(
      MAX_TIMEOUT_MS,
      needs.reduce((a, b) => Math.max(a, b), this.minimumMs),
    );
  }

  stalls(): (Stall & { id: number })[] {
    const others = Array.from(this.#others, ([id, { stall }]) => ({ id, ...stall }));
    return this.#own ? [{ id: this.#id, ...this.#own }, ...others] : others;
  }

  onWrite(ms: number): void {
    this.#writes = [...this.#writes, ms].slice(-RECENT_WRITES);
    this.#update();
  }

  onTick(lateMs: number): void {
    const at = elapsed(this.#clock);
    if (lateMs >= MIN_STALL_MS) this.#lateTicks.push({ at, ms: lateMs });
    for (const [id, other] of this.#others)
      if (at - other.at > Math.max(MEMORY_MS, 2 * this.timeoutMs)) this.#others.delete(id);
    if (this.#lateTicks.length === 0) return;
    this.#lateTicks = this.#lateTicks.filter((tick) => at - tick.at <= MEMORY_MS);
    this.#update();
  }

  onMessage(from: number, stall: Stall | undefined): void {
    if (stall) this.#others.set(from, { at: elapsed(this.#clock), stall });
    else this.#others.delete(from);
  }

  #update(): void {
    const diskMs = nthLongest(this.#writes, 2);
    const cpuMs = nthLongest(
      this.#lateTicks.map(({ ms }) => ms),
      3,
    );
    this.#own = diskMs + cpuMs > 0 ? { diskMs, cpuMs } : undefined;
  }
}
