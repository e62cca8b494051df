import { paint } from "./style.ts";
import { truncate } from "./text-width.ts";

/**
 * Progress on standard output. On a terminal the lines are updated in place; elsewhere each change prints a new line.
 */
export class StatusLines {
  readonly #quiet: boolean;
  readonly #terminal: boolean;
  #lines = 0;
  #shown = "";
  constructor(quiet: boolean) {
    this.#quiet = quiet;
    this.#terminal = Boolean(process.stdout.isTTY) && process.env.TERM !== "dumb";
  }

  show(headline: string, details: string[]): void {
    const text = [headline, ...details].join("\n");
    if (this.#quiet || text === this.#shown) return;
    if (!this.#terminal) {
      process.stdout.write(`${[headline, ...details].join("; ")}\n`);
    } else {
      this.#draw([headline, ...details.map((line) => `  ${line}`)]);
    }
    this.#shown = text;
  }

  /** Prints the final lines, which replace the progress on a terminal. */
  finish(lines: string[]): void {
    if (this.#quiet) return;
    if (!this.#terminal) {
      if (lines.join("\n") !== this.#shown) process.stdout.write(`${lines.join("\n")}\n`);
      return;
    }
    this.#draw(lines);
    this.#lines = 0;
  }

  /** Removes the progress from a terminal, so that other lines can be printed. */
  clear(): void {
    if (this.#lines > 0) process.stdout.write(`\x1b[${this.#lines}A\r\x1b[J`);
    this.#lines = 0;
    if (this.#terminal) this.#shown = "";
  }

  #draw(lines: string[]): void {
    const width = (process.stdout.columns || 80) - 1;
    const up = this.#lines > 0 ? `\x1b[${this.#lines}A` : "";
    const text = lines.map((line, i) => {
      const visible = truncate(line, width);
      return i === 0 ? visible : paint("dim", visible);
    });
    process.stdout.write(`${up}\r\x1b[J${text.join("\n")}\n`);
    this.#lines = lines.length;
  }
}
