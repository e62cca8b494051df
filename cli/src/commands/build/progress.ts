import type { Readable } from "node:stream";
import type { ProgressLine } from "@creel/shared/api/images";
import { invalid } from "@creel/shared/errors";
import { logOutput } from "../../output/log-output.ts";
import { StatusLines } from "../../output/status-lines.ts";
import { hasColour, paint } from "../../output/style.ts";
import { withoutColours } from "../../output/text-width.ts";
import { jsonLines } from "../../rest/client.ts";

/** A message of `POST /build`. */
type BuildMessage = ProgressLine & { aux?: { ID?: string } };

/** How much of a step's output is shown if it fails, in lines. */
const MAX_OUTPUT_LINES = 200;
const REDRAW_MS = 200;
const STEP = /^Step (\d+)\/(\d+) : ([\s\S]*)\n$/;
const RESULT = /^ ---> ([0-9a-f]{12})?\n$/;
const CACHED = " ---> Using cache\n";
const SUMMARY = /^Successfully (built|tagged) \S+\n$/;
const BASE_STEP = /^Step \S+ : FROM\s/i;

/** Renders build progress. */
export interface BuildDisplay {
  message(message: BuildMessage): void;
  /** Announces a step that may be cached. If it runs, its heading follows as a message. */
  pending?(heading: string): void;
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

/** Prints the daemon's output as plain text. */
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

/** Passes on only warnings, and the steps that run or fail. */
export class BriefDisplay implements BuildDisplay {
  readonly #display: BuildDisplay;
  /** The current step's heading, until the step is known to run. */
  #deferredHeading: string | undefined;
  #isShown = false;

  constructor(display: BuildDisplay) {
    this.#display = display;
  }

  message(message: BuildMessage): void {
    const { stream = "" } = message;
    if (STEP.test(stream)) {
      this.#deferredHeading = stream;
      this.#isShown = false;
      this.#display.pending?.(stream);
    } else if (stream === CACHED && !this.#isShown) {
      this.#deferredHeading = undefined;
    } else if (RESULT.test(stream)) {
      // FROM steps are never reported as cached. If the image was pulled, the step is already shown.
      if (!BASE_STEP.test(this.#deferredHeading ?? "")) this.#show();
      if (this.#isShown) this.#display.message(message);
      this.#deferredHeading = undefined;
      this.#isShown = false;
    } else if (this.#isShown || !SUMMARY.test(stream)) {
      if (!withoutColours(stream).startsWith("[Warning]")) this.#show();
      this.#display.message(message);
    }
  }

  end(failed: boolean): void {
    if (failed) this.#show();
    this.#display.end(failed);
  }

  #show(): void {
    if (this.#deferredHeading === undefined) return;
    this.#display.message({ stream: this.#deferredHeading });
    this.#deferredHeading = undefined;
    this.#isShown = true;
  }
}

/** Prints nothing unless the build fails, then prints the last lines of output to stderr. */
export class QuietDisplay implements BuildDisplay {
  #output = "";

  message({ stream }: BuildMessage): void {
    this.#output = lastLines(this.#output + (stream ?? ""), MAX_OUTPUT_LINES);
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
  /** A step that may turn out to be cached. It is shown only while in progress. */
  #pending: Step | undefined;

  pending(heading: string): void {
    this.#finish();
    this.#pending = stepOf(heading);
  }

  message({ stream, status, id, progress }: BuildMessage): void {
    const step = this.#step;
    if (stream === undefined) {
      if (step) step.transfer = [id, status, progress?.replace(/^\[.*?\]\s*/, "")].filter(Boolean).join(" ");
      return;
    }
    if (STEP.test(stream)) {
      this.#finish();
      this.#step = this.#pending ?? stepOf(stream);
      this.#pending = undefined;
      this.#draw();
    } else if (!step) {
      this.#lines.clear();
      logOutput().write(stream);
    } else if (stream === CACHED) step.cached = true;
    else if (RESULT.test(stream)) this.#finish();
    else step.output = lastLines(step.output + stream, MAX_OUTPUT_LINES);
  }

  end(failed: boolean): void {
    clearInterval(this.#timer);
    const output = this.#step?.output ?? "";
    this.#finish(failed);
    this.#lines.clear();
    if (failed && output !== "") logOutput().write(`${output.trimEnd()}\n`);
  }

  #finish(failed = false): void {
    const step = this.#step;
    if (!step) return;
    this.#step = undefined;
    const result = failed ? paint("red", "failed") : step.cached ? "cached" : formatElapsed(step);
    this.#lines.finish([formatStep(step, result)]);
  }

  #draw(): void {
    const step = this.#step ?? this.#pending;
    if (!step) return;
    const last =
      withoutColours(
        step.output
          .trimEnd()
          .split(/[\n\r]/)
          .at(-1)!,
      ) || step.transfer;
    this.#lines.show(formatStep(step, formatElapsed(step)), last === "" ? [] : [last]);
  }
}

function stepOf(heading: string): Step {
  const [, number, total, text = ""] = STEP.exec(heading) ?? [];
  const title = `[${number}/${total}] ${text.replace(/\s+/g, " ")}`;
  return { title, startedAt: Date.now(), cached: false, output: "", transfer: "" };
}

/** Formats a step's line, truncating the title to fit the terminal. */
function formatStep({ title }: Step, result: string): string {
  const width = (process.stdout.columns || 80) - withoutColours(result).length - 3;
  const shown = title.length > width ? `${title.slice(0, Math.max(0, width - 1))}…` : title;
  return `${shown}  ${result}`;
}

function formatElapsed({ startedAt }: Step): string {
  return `${((Date.now() - startedAt) / 1000).toFixed(1)}s`;
}

function lastLines(text: string, count: number): string {
  const lines = text.split("\n");
  return lines.length > count + 1 ? lines.slice(-count - 1).join("\n") : text;
}
