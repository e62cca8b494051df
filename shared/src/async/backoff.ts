import { isOutOfSequence } from "../errors/error.ts";
import type { Millis } from "../time/clock.ts";
import type { Random } from "../util/random.ts";

/** The wait after so many failures in a row: `first`, and `factor` times as long after each further one, up to `longest`. */
export function backoff(first: Millis, longest: Millis, failures: number, factor = 2): Millis {
  return Math.min(first * factor ** (failures - 1), longest);
}

/** Counts the failures for {@link backoff}. With `random`, half of each wait is random. */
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

  /** The wait after one more failure. */
  next(): Millis {
    const wait = backoff(this.#first, this.#longest, ++this.#failures);
    return this.#random ? wait / 2 + (this.#random.next() * wait) / 2 : wait;
  }

  reset(): void {
    this.#failures = 0;
  }
}

/** Runs `change` again while another has written its objects between its read and its write. */
export async function retryOutOfSequence<T>(change: () => Promise<T>, attempts = 10): Promise<T> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await change();
    } catch (error) {
      if (attempt >= attempts || !isOutOfSequence(error)) throw error;
    }
  }
}
