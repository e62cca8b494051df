import { isOutOfSequence } from "../errors/error.ts";
import type { Millis } from "../time/clock.ts";
import type { Random } from "../util/random.ts";

/** Exponential backoff: `first` after one failure, multiplied by `factor` for each further failure, and capped at `longest`. */
export function backoff(first: Millis, longest: Millis, failures: number, factor = 2): Millis {
  return Math.min(first * factor ** (failures - 1), longest);
}

/** A stateful {@link backoff}. With `random`, each delay is jittered to between 50% and 100%. */
export class Backoff {
  readonly #first: Millis;
  readonly #longest: Millis;
  readonly #random: Random | undefined;
  #failures = 0;

  constructor(first: Millis, longest: Millis, random?: Random) {
    this.#first = first;
    this.#longest = longest;
    this.#random = random;
  }

  /** Records a failure and returns the delay before the next attempt. */
  next(): Millis {
    const wait = backoff(this.#first, this.#longest, ++this.#failures);
    return this.#random ? wait / 2 + (this.#random.next() * wait) / 2 : wait;
  }

  reset(): void {
    this.#failures = 0;
  }
}

/** Retries a read-modify-write that fails with a version conflict. */
export async function retryOutOfSequence<T>(change: () => Promise<T>, attempts = 10): Promise<T> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await change();
    } catch (error) {
      if (attempt >= attempts || !isOutOfSequence(error)) throw error;
    }
  }
}
