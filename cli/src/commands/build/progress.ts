import type { Readable } from "node:stream";
import type { ProgressLine } from "@creel/shared/api/images";
import { invalid } from "@creel/shared/errors";
import { logOutput } from "../../output/log-output.ts";
import { StatusLines } from "../../output/status-lines.ts";
import { hasColour, paint } from "../../output/style.ts";
import { jsonLines } from "../../rest/client.ts";

/** A message of `POST /build`. */
type BuildMessage = ProgressLine & { aux?: { ID?: string } };

/** How much of a step's output is shown if it fails, in lines. */
const MAX_OUTPUT = 200;
const REDRAW_MS = 200;
const STEP = /^Step (\d+)\/(\d+) : ([\s\S]*)\n$/;
const RESULT = /^ ---> [0-9a-f]{12}?\n$/;

/** Shows a build. */
export interface BuildDisplay {
  message(message: BuildMessage): void;
  /** Ends the display; `failed`: the output of the last step is shown in full. */
  end(failed: boolean): void;
}

/** Shows a build's messages, and returns the image's id. Rejects with the error that the daemon reports. */
export async function followBuild(
  stream: Readable,
  display: BuildDisplay,
  observe?: (text: string) => void,
): Promise<string> {
  let image = "";
  let failure: string | undefined;
  try {
    for await (const message of jsonLines<BuildMessage>(stream)) {
      if (message.stream !== undefined) observe?.(message.stream);
      if (message.error !== undefined) failure = message.error;
      else if (message.aux?.ID !== undefined) image = message.aux.ID;
      else display.message(message);
    }
  } catch (error) {
    display.end(true);
    throw error;
  }
  display.end(failure !== undefined);
  if (failure !== undefined) throw invalid(failure);
  return image;
}

/** All output, as the daemon sends it. */
export class PlainDisplay implements BuildDisplay {
  readonly #write: (text: string) => unknown;
  readonly #colour: boolean;
  constructor(write: (text: string) => unknown, colour = hasColour()) {
    this.#write = write;
    this.#colour = colour;
  }

  message({ stream, status, id, progress }: BuildMessage): void {
    if (stream !== undefined) this.#write(this.#colour ? stream : withoutColours(stream));
    else if (status !== undefined && progress === undefined) this.#write(`${id ? `${id}: ` : ""}${status}\n`);
  }

  end(): void {}
}

/** Nothing, unless the build fails: then the end of its output, on standard error. */
export class QuietDisplay implements BuildDisplay {
  #output = "";

  message({ stream }: BuildMessage): void {
    this.#output = lastLines(this.#output + (stream ?? ""), MAX_OUTPUT);
  }

  end(failed: boolean): void {
    if (failed) logOutput(process.stderr).write(withoutColours(this.#output));
  }
}

interface Step {
  title: string;
  startedAt: number;
  cached: boolean;
  output: string;
  /** The state of a download. */
  transfer: string;
}

/** On a terminal: a line for each step, with its time, and the last line of its output while it runs. */
export class LiveDisplay implements BuildDisplay {
  readonly #lines = new StatusLines(false);
  readonly #timer = setInterval(() => this.#draw(), REDRAW_MS);
  #step: Step | undefined;

  message({ stream, status, id, progress }: BuildMessage): void {
    const step = this.#step;
    if (stream === undefined) {
      if (step) step.transfer = [id, status, progress?.replace(/^\[.*?\]\s*/, "")].filter(Boolean).join(" ");
      return;
    }
    const [, number, total, text] = STEP.exec(stream) ?? [];
    if (number !== undefined) {
      this.#finish();
      const title = `[${number}/${total}] ${text!.replace(/\s+/g, " ")}`;
      this.#step = { title, startedAt: Date.now(), cached: false, output: "", transfer: "" };
      this.#draw();
    } else if (!step) logOutput().write(stream);
    else if (stream === " ---> Using cache\n") step.cached = true;
    else if (RESULT.test(stream) || stream === " ---> \n") this.#finish();
    else step.output = lastLines(step.output + stream, MAX_OUTPUT);
  }

  end(failed: boolean): void {
    clearInterval(this.#timer);
    const output = this.#step?.output ?? "";
    this.#finish(failed);
    if (failed && output !== "") logOutput().write(`${output.trimEnd()}\n`);
  }

  #finish(failed = false): void {
    const step = this.#step;
    if (!step) return;
    this.#step = undefined;
    const result = failed ? paint("red", "failed") : step.cached ? "cached" : seconds(step);
    this.#lines.finish([line(step, result)]);
  }

  #draw(): void {
    const step = this.#step;
    if (!step) return;
    const last =
      withoutColours(
        step.output
          .trimEnd()
          .split(/[\n\r]/)
          .at(-1)!,
      ) || step.transfer;
    this.#lines.show(line(step, seconds(step)), last === "" ? [] : [last]);
  }
}

/** A step's line: the title is cut if the terminal is too narrow, the result is not. */
function line({ title }: Step, result: string): string {
  const width = (process.stdout.columns || 80) - withoutColours(result).length - 3;
  const shown = title.length > width ? `${title.slice(0, Math.max(0, width - 1))}…` : title;
  return `${shown}  ${result}`;
}

function seconds({ startedAt }: Step): string {
  return `${((Date.now() - startedAt) / 1000).toFixed(1)}s`;
}

function lastLines(text: string, count: number): string {
  const lines = text.split("\n");
  return lines.length > count + 1 ? lines.slice(-count - 1).join("\n") : text;
}

function withoutColours(text: string): string {
  // biome-ignore lint/suspicious/noControlCharactersInRegex: colours are escape sequences
  return text.replace(/\x1b\[[0-9;]*m/g, "");
}
