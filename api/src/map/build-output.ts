import { StringDecoder } from "node:string_decoder";
import type { BuildEvent, BuildFailure, StepStatus } from "@creel/builder";
import { append, dropOldest, messageOf } from "@creel/shared";
import { sourceLines } from "@creel/shared/source-lines";
import { errorMessageLine } from "../http/stream.ts";
import { progressBar } from "./progress.ts";

/** A line of JSON in the response to `POST /build`. */
export type BuildLine = Record<string, unknown>;

/** Converts the events of a build to the lines of its response. */
export interface BuildOutput {
  /** Lines that can be sent after this event. */
  event(event: BuildEvent): BuildLine[];
  /** The last lines of a build that succeeded. `image` is the id of the new image, or empty without one. */
  succeeded(image: string, names: string[]): BuildLine[];
  /** The last lines of a build that failed. */
  failed(error: unknown): BuildLine[];
}

/** How much of a step's output is buffered until the preceding steps have finished, in characters. */
const MAX_HELD = 2 << 20;
const MAX_RECENT = 10_000;
const STDERR = 2;
/** Clients print a command's standard error in red. */
const [RED, RESET] = ["\x1b[91m", "\x1b[0m"];

const text = (stream: string): BuildLine => ({ stream });

/** The end of a build's output, up to 2 MiB. */
export class LastLines {
  readonly lines: BuildLine[] = [];
  #size = 0;

  add(lines: BuildLine[]): void {
    append(this.lines, lines);
    this.#size += lines.reduce((sum, line) => sum + sizeOf(line), 0);
    while (this.#size > MAX_HELD) this.#size -= sizeOf(this.lines.shift()!);
  }
}

function sizeOf({ stream, aux }: BuildLine): number {
  return 100 + String(stream ?? aux ?? "").length;
}

interface Step {
  status: StepStatus;
  instruction: NonNullable<StepStatus["instruction"]>;
  shown: boolean;
  held: BuildLine[];
  heldSize: number;
  decoders: Map<number, StringDecoder>;
}

/**
 * The images of recent builds' steps. An instruction such as ENV runs nothing and has no cache entry, so it
 * counts as cached if its image is known.
 */
export class RecentImages {
  readonly #ids = new Set<string>();

  /** Adds an image. Returns whether it was known. */
  add(id: string): boolean {
    const known = this.#ids.delete(id);
    this.#ids.add(id);
    dropOldest(this.#ids, MAX_RECENT);
    return known;
  }
}

/**
 * The output of dockerd's classic builder, which many SDKs parse: `Step 2/3 : RUN make`, ` ---> 0a1b2c3d4e5f`,
 * `Successfully built 0a1b2c3d4e5f`. Steps can run in parallel. They are shown in the order of the Dockerfile, so the
 * output of a step is held back until all steps before it have completed.
 */
export class ClassicOutput implements BuildOutput {
  readonly #steps = new Map<string, Step>();
  /** Steps that are not Dockerfile instructions, such as loading the context. */
  readonly #internal = new Set<string>();
  readonly #images: RecentImages;
  readonly #isRemote: boolean;
  /** The number of the instruction that is being shown. */
  #current = 1;
  #failed: Step | undefined;

  /** `isRemote`: the daemon downloads the context, and the client shows the progress of that. */
  constructor(images: RecentImages, { isRemote }: { isRemote: boolean }) {
    this.#images = images;
    this.#isRemote = isRemote;
  }

  event(event: BuildEvent): BuildLine[] {
    if (event.type === "step") return this.#step(event.step);
    if (event.type === "warning") {
      const { rule, message, lines } = event.warning;
      return [text(`${RED}[Warning] ${rule}: ${message} (line ${lines[0]?.start ?? 1})\n${RESET}`)];
    }
    const step = this.#steps.get(event.step);
    if (event.type === "transfer") {
      return step || (this.#internal.has(event.step) && !this.#isRemote) ? [] : [transferLine(event)];
    }
    const lines = event.type === "container" ? containerLine(event.id) : decode(event, step);
    if (!step || this.#isCurrent(step)) return lines;
    hold(step, lines);
    return [];
  }

  succeeded(image: string, names: string[]): BuildLine[] {
    const lines = this.#rest(Number.POSITIVE_INFINITY);
    if (image === "") return lines;
    return [
      ...lines,
      { aux: { ID: image } },
      text(`Successfully built ${shortId(image)}\n`),
      ...names.map((name) => text(`Successfully tagged ${name}\n`)),
    ];
  }

  failed(error: unknown): BuildLine[] {
    const shown = this.#failed ? this.#rest(this.#failed.instruction.number) : [];
    return [...shown, ...sourceOf(error), failureLine(error)];
  }

  #step(status: StepStatus): BuildLine[] {
    const { digest, name, instruction } = status;
    if (!instruction) {
      if (name.startsWith("[internal]")) this.#internal.add(digest);
      return [];
    }
    const step = this.#steps.get(digest);
    if (step) Object.assign(step, { status, instruction });
    else {
      const empty = { shown: false, held: [], heldSize: 0, decoders: new Map() };
      this.#steps.set(digest, { status, instruction, ...empty });
    }
    if (status.error !== undefined && !/cancell?ed/i.test(status.error))
      this.#failed ??= this.#steps.get(digest)!;
    return this.#advance();
  }

  /** Shows the current instruction, and the next ones if it has completed. */
  #advance(): BuildLine[] {
    const lines: BuildLine[] = [];
    for (;;) {
      const step = [...this.#steps.values()].find((each) => each.instruction.number === this.#current);
      if (!step || (step.status.started === undefined && step.status.completed === undefined)) return lines;
      append(lines, show(step));
      if (step.status.completed === undefined || step.status.error !== undefined) return lines;
      append(lines, this.#result(step));
      this.#current++;
    }
  }

  /** The remaining output of the instructions up to `last`. */
  #rest(last: number): BuildLine[] {
    const rest = [...this.#steps.values()]
      .filter(({ instruction: { number } }) => number >= this.#current && number <= last)
      .filter(({ status }) => status.started !== undefined || status.completed !== undefined)
      .sort((a, b) => a.instruction.number - b.instruction.number);
    return rest.flatMap((step) => [
      ...show(step),
      ...(step.status.completed !== undefined && step.status.error === undefined ? this.#result(step) : []),
    ]);
  }

  #result({ status, instruction }: Step): BuildLine[] {
    const isBase = /^FROM\s/i.test(instruction.text);
    const { image } = instruction;
    // a global ARG has no image, and `FROM scratch` an empty one
    if (image === undefined) return isBase ? [text(" ---> \n")] : [];
    const isKnown = this.#images.add(image);
    const cached = !isBase && status.cached && (isKnown || !status.metadata);
    return [...(cached ? [text(" ---> Using cache\n")] : []), text(` ---> ${shortId(image)}\n`)];
  }

  #isCurrent(step: Step): boolean {
    return step.shown && step.instruction.number === this.#current;
  }
}

function show(step: Step): BuildLine[] {
  if (step.shown) return [];
  step.shown = true;
  const { number, total, text: instruction } = step.instruction;
  return [text(`Step ${number}/${total} : ${instruction}\n`), ...step.held.splice(0)];
}

function hold(step: Step, lines: BuildLine[]): void {
  for (const line of lines) {
    const { length } = line.stream as string;
    if (step.heldSize <= MAX_HELD && step.heldSize + length > MAX_HELD)
      step.held.push(text("[output clipped: more than 2 MiB while earlier steps were running]\n"));
    step.heldSize += length;
    if (step.heldSize <= MAX_HELD) step.held.push(line);
  }
}

function containerLine(id: string): BuildLine[] {
  return [text(` ---> Running in ${shortId(id)}\n`)];
}

/**
 * Decodes an output chunk. It may end in the middle of a character, which the step's next chunk completes.
 */
function decode({ stream, data }: BuildEvent & { type: "output" }, step: Step | undefined): BuildLine[] {
  const decoder = step?.decoders.get(stream) ?? new StringDecoder("utf8");
  step?.decoders.set(stream, decoder);
  return outputLines(stream, decoder.write(Buffer.from(data)));
}

function outputLines(stream: number, written: string): BuildLine[] {
  if (written === "") return [];
  return [text(stream === STDERR ? `${RED}${written}${RESET}` : written)];
}

/** The progress of a download: of a base image's layer, or of the context, whose id is a label such as `downloading:`. */
function transferLine({ id: name, current, total, completed }: BuildEvent & { type: "transfer" }): BuildLine {
  const isExtracting = name.startsWith("extracting ");
  const id = name.endsWith(":") ? "context" : shortId(name.replace("extracting ", ""));
  if (completed !== undefined)
    return { status: isExtracting ? "Pull complete" : "Download complete", progressDetail: {}, id };
  return {
    status: isExtracting ? "Extracting" : "Downloading",
    progressDetail: { current, ...(total > 0 && { total }) },
    progress: progressBar(current, total),
    id,
  };
}

/** The lines of the Dockerfile that an error is about. */
function sourceOf(error: unknown): BuildLine[] {
  const { dockerfile, lines } = error as BuildFailure;
  const [range] = lines ?? [];
  return dockerfile && range ? [text(`${sourceLines(dockerfile, range)}\n`)] : [];
}

/** The error of a build as the last line of its response; `code` is the exit status of the command that failed. */
export function failureLine(error: unknown): BuildLine {
  const { exitCode, command } = error as BuildFailure;
  if (exitCode === undefined) return errorMessageLine(error) as BuildLine;
  const message =
    command === undefined
      ? messageOf(error)
      : `The command '${command}' returned a non-zero code: ${exitCode}`;
  return { errorDetail: { code: exitCode, message }, error: message };
}

/** The first 12 digits of an id, without the digest's algorithm. */
function shortId(id: string): string {
  return id.replace(/^(?:sha256:)?([0-9a-f]{12})[0-9a-f]{52}$/, "$1");
}
