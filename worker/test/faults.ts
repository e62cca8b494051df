import assert from "node:assert/strict";

interface Fault {
  name: string;
  first: number;
  last: number;
}

/** Decides which of a command's outside calls fail. */
export class Faults {
  readonly #counts = new Map<string, number>();
  #isCounting = true;
  #fault: Fault | undefined;

  /** Counts a call, and returns whether it is to fail. */
  strikes(name: string): boolean {
    if (!this.#isCounting) return false;
    const count = (this.#counts.get(name) ?? 0) + 1;
    this.#counts.set(name, count);
    return this.#fault?.name === name && count >= this.#fault.first && count <= this.#fault.last;
  }

  failAll(name: string): void {
    this.#begin({ name, first: 0, last: Infinity });
  }

  /** Lets all calls through, uncounted, until the next attempt. */
  end(): void {
    this.#isCounting = false;
  }

  /** Runs `attempt` without a fault, and then twice for each call that it made: that call fails, or all of its kind from then on. */
  async inTurn(attempt: (fault: string) => Promise<void>): Promise<void> {
    this.#begin(undefined);
    await attempt("none");
    assert.ok(this.#counts.size > 0, "no call was made");
    for (const [name, count] of [...this.#counts])
      for (let first = 1; first <= count; first++)
        for (const last of [first, Infinity]) {
          this.#begin({ name, first, last });
          await attempt(`${name}, call ${first}${last === first ? "" : " onwards"}`);
        }
    this.end();
  }

  #begin(fault: Fault | undefined): void {
    this.#counts.clear();
    this.#isCounting = true;
    this.#fault = fault;
  }
}
