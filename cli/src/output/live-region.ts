import type { WriteStream } from "node:tty";

/** Whether the output is a terminal that can move its cursor. */
export function canRedraw(output: { isTTY?: boolean } = process.stdout): boolean {
  return Boolean(output.isTTY) && process.env.TERM !== "dumb";
}

/** The last lines of a terminal, which are redrawn in place. They must fit on the screen without wrapping. */
export class LiveRegion {
  readonly #output: Pick<WriteStream, "write">;
  #height = 0;

  constructor(output: Pick<WriteStream, "write"> = process.stdout) {
    this.#output = output;
  }

  get isEmpty(): boolean {
    return this.#height === 0;
  }

  draw(lines: string[]): void {
    const up = this.isEmpty ? "" : `\x1b[${this.#height}A`;
    this.#output.write(`${up}\r\x1b[J${lines.map((line) => `${line}\n`).join("")}`);
    this.#height = lines.length;
  }

  /** Leaves the lines on the screen. The next ones are drawn below them. */
  keep(): void {
    this.#height = 0;
  }
}
