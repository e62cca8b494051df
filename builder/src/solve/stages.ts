import { createHash } from "node:crypto";
import { append, runTimeSliced } from "@creel/shared";
import type { StepResult } from "@creel/shared/gen/engine/v1/build.ts";
import type { Dockerfile } from "../parse/types.ts";
import type { Image } from "../plan/image.ts";
import { encodeImage, formatTime, type ImageLayers, writeImage } from "../plan/image-document.ts";
import { type Plan, platformKey } from "../plan/plan.ts";
import type { FileOrigin, PlannedInstruction, PlannedStage } from "../plan/types.ts";
import type { BuildResult, StepStatus } from "../types.ts";
import { CanceledError, isCanceled } from "./canceled.ts";
import { type EngineFiles, imageSource, NO_FILES } from "./engine-files.ts";
import { addLines } from "./failures.ts";
import type { LoadedImage } from "./images.ts";
import { type CachedLayer, INLINE_CACHE, wantsInlineCache } from "./inline-cache.ts";
import type { StepReport } from "./progress.ts";
import type { SolveContext } from "./solve-context.ts";
import type { SourceLoader } from "./source-loader.ts";
import type { StepRunner } from "./steps.ts";

/** A stage's files after an instruction. */
interface Layers {
  /** The id of the engine's image; empty: no files. */
  image: string;
  diffIds: string[];
  /** The step that created the layers. */
  step: string | undefined;
  /** Whether all steps so far were cache hits. */
  cached: boolean;
  /** The steps that created layers, for the inline cache. */
  made: CachedLayer[];
}

/** Runs the stages of a plan concurrently, and the steps of each stage in order. */
export class StageRunner {
  readonly #context: SolveContext;
  readonly #plan: Plan;
  readonly #sourceLoader: SourceLoader;
  readonly #dockerfile: Dockerfile;
  readonly #steps: StepRunner;
  readonly #numbers: InstructionNumbers;
  readonly #stages = new Map<number, Promise<Layers>>();
  readonly #results = new Map<object, StepResult>();
  /** The timestamp of everything that the build adds, such as SOURCE_DATE_EPOCH, in RFC 3339 format. */
  readonly #epoch: string | undefined;

  constructor(
    context: SolveContext,
    plan: Plan,
    sourceLoader: SourceLoader,
    createSteps: (filesOf: (origin: FileOrigin) => Promise<EngineFiles>) => StepRunner,
    dockerfile: Dockerfile,
    timeNanos: bigint | undefined,
  ) {
    this.#context = context;
    this.#plan = plan;
    this.#sourceLoader = sourceLoader;
    this.#steps = createSteps((origin) => this.#filesOf(origin));
    this.#numbers = new InstructionNumbers(plan, dockerfile);
    this.#dockerfile = dockerfile;
    this.#epoch = timeNanos === undefined ? undefined : formatTime(timeNanos);
  }

  /** Runs all stages. On the first failure it calls `cancel`, waits for the others to end, and rejects with that failure. */
  async run(cancel: () => void): Promise<BuildResult> {
    for (const [index, text] of this.#numbers.globalArgs.entries()) {
      const details = { metadata: true, instruction: this.#numbers.globalArg(index) };
      this.#context.progress.step(text, details, `argument ${index}`).complete({ cached: true });
    }
    const failures: unknown[] = [];
    const fail = (error: unknown) => {
      failures.push(error);
      cancel();
    };
    for (const stage of this.#plan.stages) this.#stages.set(stage.selected.index, this.#runStage(stage));
    await Promise.all([...this.#stages.values()].map((stage) => stage.catch(fail)));
    if (failures.length > 0) throw failures.find((error) => !isCanceled(error)) ?? failures[0];
    const { image, diffIds, made } = await this.#stages.get(this.#plan.target.selected.index)!;
    const config = writeImage(this.#plan.image, this.#layersOf(diffIds));
    if (wantsInlineCache(this.#context.request)) config[INLINE_CACHE] = made;
    return { layers: image, config };
  }

  async #runStage(stage: PlannedStage): Promise<Layers> {
    let layers = await this.#begin(stage);
    for (const [index, instruction] of stage.instructions.entries())
      layers = await this.#runInstruction(stage, index, instruction, layers);
    return layers;
  }

  /** Prepares the base that `FROM` names. */
  async #begin(stage: PlannedStage): Promise<Layers> {
    const { selected, baseName, baseImage } = stage;
    const { base, index } = selected;
    const instruction = this.#numbers.from(index);
    const details = { instruction, ...(baseName === "" && { metadata: true }) };
    const loaded = base.kind === "external" ? await this.#sourceLoader.image(base.source) : undefined;
    const digest = loaded?.pulledDigest ?? "";
    const suffix = digest === "" || baseName === "" || baseName.includes("@") ? "" : `@${digest}`;
    const name = baseName + suffix || selected.stage.from.original;
    const report = this.#context.progress.step(name, details, `stage ${index}`);
    const layers =
      base.kind === "stage" ? await this.#stage(base.index) : await this.#external(stage, loaded, report);
    const { length } = selected.triggers;
    if (length > 0 && this.#context.request.classic)
      report.output(1, Buffer.from(`# Executing ${length} build trigger${length > 1 ? "s" : ""}\n`));
    await runTimeSliced(() => {
      const image = layers.image === "" ? undefined : this.#imageId(baseImage, layers.diffIds);
      report.after(layers.step).complete({ cached: digest === "", ...(image && { image }) });
    });
    return {
      ...layers,
      step: baseName === "" ? layers.step : report.digest,
      cached: this.#steps.mayReuse(selected),
    };
  }

  async #external(stage: PlannedStage, image: LoadedImage | undefined, report: StepReport): Promise<Layers> {
    const { selected } = stage;
    const { base } = selected;
    const nothing = { image: "", diffIds: [], step: undefined, cached: true, made: [] };
    if (base.kind !== "external") return nothing;
    if (image) return { ...nothing, image: image.id, diffIds: image.diffIds };
    // files of --build-context as a root file system
    const target = { target: "/", owner: "", mode: "" };
    const copy = {
      kind: "copy" as const,
      origin: base,
      paths: ["/"],
      exclude: [],
      parents: false,
      ...target,
    };
    const step = {
      kind: "files" as const,
      name: `[context ${base.source.name}] load as image`,
      lines: selected.stage.from.lines,
      noCache: selected.noCache,
      actions: [{ ...copy, unpack: "never" as const }],
      link: false,
    };
    const parent = { image: "", diffIds: [], platform: platformKey(stage) };
    const { result } = await this.#steps.run(step, parent, report);
    return { ...nothing, image: result.image, diffIds: result.diffIds };
  }

  async #runInstruction(
    stage: PlannedStage,
    index: number,
    { text, lines, step, image, trigger }: PlannedInstruction,
    parent: Layers,
  ): Promise<Layers> {
    const { selected } = stage;
    const number = trigger ? undefined : this.#numbers.of(selected.index, index - selected.triggers.length);
    const details = { ...(number && { instruction: number }), ...(!step && { metadata: true }) };
    const identity = `stage ${selected.index} instruction ${index}`;
    const report = this.#context.progress.step(step?.name ?? text, details, identity).after(parent.step);
    if (!step) {
      await runTimeSliced(() =>
        report.complete({
          cached: parent.cached,
          ...(image && { image: this.#imageId(image, parent.diffIds) }),
        }),
      );
      return parent;
    }
    try {
      const start = {
        image: parent.image,
        diffIds: parent.diffIds,
        previous: parent.made.at(-1),
        platform: platformKey(stage),
      };
      const { result, cached, entries } = await this.#steps.run(step, start, report);
      this.#results.set(step, result);
      await runTimeSliced(() => report.complete({ cached, image: this.#imageId(image!, result.diffIds) }));
      return {
        image: result.image,
        diffIds: result.diffIds,
        step: report.digest,
        cached: parent.cached && cached,
        made: [...parent.made, ...entries.map((entry) => ({ ...entry, layer: parent.diffIds.length }))],
      };
    } catch (error) {
      report.fail(error);
      throw addLines(error, this.#dockerfile, lines);
    }
  }

  async #filesOf(origin: FileOrigin): Promise<EngineFiles> {
    if (origin.kind !== "stage") return this.#sourceLoader.files(origin, this.#plan);
    const { image } = await this.#stage(origin.index);
    return { ...NO_FILES, source: imageSource(image) };
  }

  /**
   * Waits for another stage's result. If that stage fails, the stages that depend on it are only canceled.
   */
  async #stage(index: number): Promise<Layers> {
    try {
      return await this.#stages.get(index)!;
    } catch {
      throw new CanceledError();
    }
  }

  /** The id that the image would have. */
  #imageId(image: Image, diffIds: string[]): string {
    const document = encodeImage(writeImage(image, this.#layersOf(diffIds)));
    return `sha256:${createHash("sha256").update(document).digest("hex")}`;
  }

  #layersOf(diffIds: string[]): ImageLayers {
    const createdBy = (step: object) => {
      const nanos = BigInt(this.#results.get(step)?.createdNanos ?? "0");
      return nanos === 0n ? undefined : formatTime(nanos);
    };
    return { diffIds, createdBy, epoch: this.#epoch };
  }
}

type InstructionNumber = NonNullable<StepStatus["instruction"]>;

/** Numbers the instructions across all built stages, as the classic API shows them. */
class InstructionNumbers {
  /** The `ARG` instructions before the first `FROM`. */
  readonly globalArgs: string[];
  readonly #texts: string[] = [];
  /** The number of each stage's `FROM`. */
  readonly #first = new Map<number, number>();

  constructor(plan: Plan, dockerfile: Dockerfile) {
    this.globalArgs = dockerfile.globalArgs.map(({ original }) => original);
    append(this.#texts, this.globalArgs);
    for (const { selected } of plan.stages) {
      const { from, instructions } = selected.stage;
      this.#texts.push(from.original);
      this.#first.set(selected.index, this.#texts.length);
      if (!selected.replaced)
        append(
          this.#texts,
          instructions.map(({ original }) => original),
        );
    }
  }

  globalArg(index: number): InstructionNumber {
    return this.#number(index + 1);
  }

  from(stage: number): InstructionNumber {
    return this.#number(this.#first.get(stage)!);
  }

  of(stage: number, index: number): InstructionNumber {
    return this.#number(this.#first.get(stage)! + 1 + index);
  }

  #number(number: number): InstructionNumber {
    return { number, total: this.#texts.length, text: this.#texts[number - 1]! };
  }
}
