import type { Clock, Millis, Timer } from "@creel/shared";
import { Heap } from "@creel/shared/heap";

/** The start time of every simulation. */
export const START: Millis = Date.UTC(2026, 0, 1);

interface Event {
  at: Millis;
  /** Events at the same time run in this order. */
  order: number;
  fn: (() => void) | undefined;
}

/**
 * Virtual time: it jumps from event to event. Everything that an event triggers has completed before the next event runs.
 */
export class VirtualTime {
  now: Millis = START;
  /** Number of events so far. */
  events = 0;
  readonly #heap = new Heap<Event>([], isEarlier);
  #order = 0;

  after(ms: number, fn: () => void): Timer {
    const event: Event = { at: this.now + Math.max(0, ms), order: this.#order++, fn };
    this.#heap.push(event);
    return {
      cancel: () => {
        event.fn = undefined;
      },
    };
  }

  /** Runs events until `end` or until `done`. Throws an event's error. */
  async run(end: Millis, done: () => boolean = () => false): Promise<void> {
    await completePromises();
    while (!done()) {
      const event = this.#heap.first();
      if (!event || event.at > end) {
        this.now = end;
        return;
      }
      this.#heap.removeFirst();
      if (!event.fn) continue;
      this.now = event.at;
      this.events++;
      event.fn();
      await completePromises();
    }
  }
}

function isEarlier(a: Event, b: Event): boolean {
  return a.at < b.at || (a.at === b.at && a.order < b.order);
}

/** Resolves when all code that only waits for promises has run. */
function completePromises(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}

/** A process on a simulated machine. After it is killed, its timers and pending calls have no effect. */
export class Process {
  readonly machine: string;
  readonly clock: Clock;
  #alive = true;

  /** `skew`: the machine's clock offset. */
  constructor(machine: string, time: VirtualTime, skew: () => Millis) {
    this.machine = machine;
    this.clock = {
      now: () => Math.round(time.now + skew()),
      monotonic: () => Math.round(time.now),
      after: (ms, fn) => time.after(ms, () => this.#alive && fn()),
    };
  }

  get alive(): boolean {
    return this.#alive;
  }

  kill(): void {
    this.#alive = false;
  }

  /** Awaits something outside of the process. The promise never settles if the process is killed. */
  external<T>(start: () => Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      if (!this.#alive) return;
      start().then(
        (value) => this.#alive && resolve(value),
        (error) => this.#alive && reject(error),
      );
    });
  }
}
