import type { Readable } from "node:stream";
import type { WriteStream } from "node:tty";
import type { ProgressLine } from "@creel/shared/api/images";
import { DaemonError } from "../error.ts";
import { jsonLines } from "../rest/client.ts";
import { terminalText } from "../terminal-text.ts";
import { canRedraw, LiveRegion } from "./live-region.ts";
import { truncate } from "./text-width.ts";

type Output = Pick<WriteStream, "write"> & Partial<Pick<WriteStream, "isTTY" | "columns" | "rows">>;

/** Shortest time between two updates of the terminal while only sizes change. */
const REDRAW_MS = 50;
/** Narrower terminals show sizes without the progress bar. */
const WIDE_TERMINAL = 100;

/**
 * Shows the progress of a pull or push: on a terminal a line for each layer, updated in place; elsewhere a line for
 * each step. Rejects with the error that the daemon reports in the stream.
 */
export async function showTransfer(stream: Readable, output: Output): Promise<void> {
  const layers = canRedraw(output) ? new LayerLines(output) : undefined;
  try {
    for await (const message of jsonLines<ProgressLine>(stream)) {
      const { id, progress = "", progressDetail, error } = message;
      // The status may contain untrusted text from a registry.
      const status = terminalText(message.status ?? "", false);
      if (error !== undefined) throw new DaemonError(500, error);
      if (message.aux !== undefined) continue;
      if (id !== undefined && progressDetail !== undefined) {
        if (layers) layers.set(id, status, progress);
        else if (progress === "") output.write(`${id}: ${status}\n`);
      } else {
        layers?.finish();
        output.write(`${id === undefined ? "" : `${id}: `}${status}\n`);
      }
    }
  } finally {
    layers?.finish();
  }
}

/** The lines of a terminal that show the layers' progress. */
class LayerLines {
  readonly #output: Output;
  readonly #layers = new Map<string, { status: string; progress: string }>();
  readonly #region: LiveRegion;
  #drawnAt = 0;
  constructor(output: Output) {
    this.#output = output;
    this.#region = new LiveRegion(output);
  }

  set(id: string, status: string, progress: string): void {
    const isNewStep = this.#layers.get(id)?.status !== status;
    this.#layers.set(id, { status, progress });
    if (isNewStep || Date.now() - this.#drawnAt >= REDRAW_MS) this.#draw();
  }

  /** Keeps the lines on the screen; later layers are shown below them. */
  finish(): void {
    if (this.#layers.size > 0) this.#draw();
    this.#layers.clear();
    this.#region.keep();
  }

  #draw(): void {
    const { columns = 80, rows = 24 } = this.#output;
    let layers = [...this.#layers];
    // Only lines on the screen can be updated. If there are more layers than rows, those in progress are shown.
    if (layers.length >= rows) {
      const isActive = ([, { progress }]: (typeof layers)[number]) => Number(progress !== "");
      layers = layers.sort((a, b) => isActive(a) - isActive(b)).slice(1 - rows);
    }
    const lines = layers.map(([id, { status, progress }]) => {
      const shown = columns >= WIDE_TERMINAL ? progress : progress.replace(/^\[.*?\]\s*/, "");
      return truncate(`${id}: ${status} ${shown}`.trimEnd(), columns - 1);
    });
    this.#region.draw(lines);
    this.#drawnAt = Date.now();
  }
}
