import { printable } from "@creel/shared/client/printable";
import { terminalText } from "../terminal-text.ts";
import { canRedraw, LiveRegion } from "./live-region.ts";
import { paint } from "./style.ts";
import { truncate } from "./text-width.ts";

/** The line of one object. Its detail is less important. */
export interface StatusRow {
  text: string;
  detail?: string | undefined;
  /** A detail that changes often, and is shown only on a terminal. */
  liveDetail?: string | undefined;
}

/**
 * Progress on standard output. On a terminal the lines are updated in place; elsewhere each change prints a new line.
 */
export class StatusLines {
  readonly #quiet: boolean;
  readonly #terminal = canRedraw();
  readonly #region = new LiveRegion();
  #shown = "";
  constructor(quiet: boolean) {
    this.#quiet = quiet;
  }

  show(headline: string, details: string[]): void {
    const text = [headline, ...details].join("\n");
    if (this.#quiet || text === this.#shown) return;
    if (!this.#terminal) {
      process.stdout.write(`${terminalText([headline, ...details].join("; "))}\n`);
    } else {
      this.#draw([headline, ...details.map((line) => `  ${line}`)]);
    }
    this.#shown = text;
  }

  /** A line for each object. Without a terminal, only those that have changed are printed. */
  showRows(rows: StatusRow[]): void {
    const lines = rows.map(({ text, detail, liveDetail }) =>
      printable([text, detail, this.#terminal && liveDetail].filter(Boolean).join("; ")),
    );
    const before = this.#shown;
    this.#shown = lines.join("\n");
    const isOnScreen = this.#shown === before && !this.#region.isEmpty;
    if (this.#quiet || isOnScreen) return;
    if (!this.#terminal) {
      const known = new Set(before.split("\n"));
      for (const line of lines) if (!known.has(line)) process.stdout.write(`${line}\n`);
      return;
    }
    // The cursor cannot return to lines that have scrolled off the screen.
    const maxRows = Math.max((process.stdout.rows || 24) - 2, 1);
    const more = lines.length > maxRows + 1 ? [`and ${lines.length - maxRows} more`] : [];
    this.#draw([...lines.slice(0, more.length > 0 ? maxRows : undefined), ...more], (i) =>
      more.length > 0 && i === maxRows ? 0 : (rows[i]?.text.length ?? 0),
    );
  }

  /** Prints the final lines, which replace the progress on a terminal. */
  finish(lines: string[]): void {
    if (this.#quiet) return;
    if (!this.#terminal) {
      if (lines.join("\n") !== this.#shown) process.stdout.write(`${terminalText(lines.join("\n"))}\n`);
      return;
    }
    this.#draw(lines);
    this.#region.keep();
  }

  /** Removes the progress from a terminal, so that other lines can be printed. */
  clear(): void {
    if (!this.#region.isEmpty) this.#region.draw([]);
    if (this.#terminal) this.#shown = "";
  }

  /** `plainLength`: how much of a line is not dimmed. */
  #draw(
    lines: string[],
    plainLength = (i: number): number => (i === 0 ? Number.POSITIVE_INFINITY : 0),
  ): void {
    const width = (process.stdout.columns || 80) - 1;
    const text = lines.map((line, i) => {
      const visible = truncate(terminalText(line), width);
      const dimmed = visible.slice(plainLength(i));
      return `${visible.slice(0, plainLength(i))}${dimmed && paint("dim", dimmed)}`;
    });
    this.#region.draw(text);
  }
}
