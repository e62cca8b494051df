import { invalid } from "@creel/shared/errors";
import { polled, until } from "../live/follow.ts";
import { canRedraw, LiveRegion } from "../output/live-region.ts";
import { truncate } from "../output/text-width.ts";
import type { Client } from "../rest/client.ts";
import { SshError } from "../ssh/process.ts";

/** Reports a machine's current step. `detail` changes often, and is shown only on a terminal. */
export type Report = (step: string, detail?: string) => void;

/** A line for each machine. On a terminal the lines change in place; elsewhere each step prints a line. */
export class MachineLines {
  readonly #lines = new Map<string, string>();
  readonly #live: boolean;
  readonly #region = new LiveRegion();

  constructor(names: string[]) {
    for (const name of names) this.#lines.set(name, "");
    this.#live = canRedraw() && names.length < process.stdout.rows;
  }

  of(name: string): Report {
    return (step, detail) => {
      const text = this.#live && detail ? `${step}: ${detail}` : step;
      if (this.#lines.get(name) === text) return;
      this.#lines.set(name, text);
      if (this.#live) this.#draw();
      else process.stdout.write(`${name}: ${text}\n`);
    };
  }

  /** Runs `work`, and marks the machine's line as failed if it throws. */
  async on<T>(name: string, work: (report: Report) => Promise<T>): Promise<T> {
    try {
      return await work(this.of(name));
    } catch (error) {
      this.of(name)("failed");
      throw error;
    }
  }

  #draw(): void {
    const width = Math.max(...[...this.#lines.keys()].map((name) => name.length));
    const lines = [...this.#lines].map(([name, text]) =>
      truncate(`${name.padEnd(width)}  ${text}`, (process.stdout.columns || 80) - 1),
    );
    this.#region.draw(lines);
  }
}

const POLL_MS = 500;

/**
 * Polls until `problem` returns undefined, and throws the last problem on timeout. Errors count as problems, since managers may
 * restart or hold elections, but an SSH error aborts the wait.
 */
export async function waitUntilNoProblem(
  { clock }: Client,
  timeoutMs: number,
  problem: () => Promise<string | undefined>,
  explain: (problem: string) => string,
): Promise<void> {
  const deadline = clock.now() + timeoutMs;
  const check = () =>
    problem().catch((error: Error) => {
      if (error instanceof SshError) throw error;
      return error.message;
    });
  const found = await until(
    polled(check, { everyMs: POLL_MS, clock }),
    (each) => each === undefined || clock.now() > deadline,
  );
  if (found !== undefined) throw invalid(explain(found));
}
