import type { Semaphore } from "@creel/shared";
import { CreelError } from "@creel/shared";
import type { BuildReply, StepRecord, StepResult } from "@creel/shared/gen/engine/v1/build.ts";
import type { FileOrigin, FilesStep, RunStep, Step } from "../plan/types.ts";
import { throwIfCanceled } from "./canceled.ts";
import type { EngineFiles } from "./engine-files.ts";
import { CommandFailedError, outOfMemoryError } from "./failures.ts";
import { resolveAction } from "./file-actions.ts";
import type { CachedLayer, ImportedSteps } from "./inline-cache.ts";
import { cacheKey } from "./keys.ts";
import type { StepReport } from "./progress.ts";
import { runKey, runMounts, runSpec } from "./run-request.ts";
import type { RunningSteps } from "./running-steps.ts";
import type { SolveContext } from "./solve-context.ts";

/** The state of the file system that a step begins with. */
export interface ParentState {
  /** The id of the engine's image; empty: no files. */
  image: string;
  /** The diff ids of its layers, which, unlike the image id, are the same on all nodes. */
  diffIds: string[];
  /** The previous step. If that is rerun, so is this one, even if the files are identical. */
  previous?: CachedLayer | undefined;
  /** `os/arch[/variant]`. */
  platform: string;
}

/** A step's result, and whether it was a cache hit. */
export interface StepOutcome {
  result: StepResult;
  cached: boolean;
  /** The cache entries for its layer. */
  entries: Omit<CachedLayer, "layer">[];
}

type Replies = AsyncIterable<BuildReply>;

/**
 * Runs individual steps: takes them from the cache, joins an identical step of another build, or executes
 * them.
 */
export class StepRunner {
  readonly #context: SolveContext;
  readonly #runningSteps: RunningSteps;
  readonly #stepLimit: Semaphore;
  readonly #filesOf: (origin: FileOrigin) => Promise<EngineFiles>;
  /** Whether steps may be taken from the cache at all. */
  readonly #useCache: boolean;
  /** SOURCE_DATE_EPOCH; 0: none. */
  readonly #epoch: number;
  readonly #imported: ImportedSteps;

  constructor(
    context: SolveContext,
    shared: { runningSteps: RunningSteps; stepLimit: Semaphore },
    filesOf: (origin: FileOrigin) => Promise<EngineFiles>,
    options: { useCache: boolean; epoch: number; imported: ImportedSteps },
  ) {
    this.#context = context;
    this.#runningSteps = shared.runningSteps;
    this.#stepLimit = shared.stepLimit;
    this.#filesOf = filesOf;
    this.#useCache = options.useCache;
    this.#epoch = options.epoch;
    this.#imported = options.imported;
  }

  /** Whether steps of a stage can be taken from the cache. */
  mayReuse(stage: { noCache: boolean }): boolean {
    return this.#useCache && !stage.noCache;
  }

  run(step: Step, parent: ParentState, report: StepReport): Promise<StepOutcome> {
    return step.kind === "run"
      ? this.#runCommand(step, parent, report)
      : this.#writeFiles(step, parent, report);
  }

  async #runCommand(step: RunStep, parent: ParentState, report: StepReport): Promise<StepOutcome> {
    const { build, engine, request, signal } = this.#context;
    const spec = runSpec(this.#context, step);
    const key = this.#key(parent, await runKey(this.#context, step, this.#filesOf));
    return this.#cached(key, step, parent.image, report, async () => {
      const mounts = await runMounts(step, await this.#writeScript(step), this.#filesOf);
      return engine.builds.run(
        {
          build,
          record: recordOf(key, step),
          image: parent.image,
          spec,
          mounts,
          session: request.session,
          user: step.user,
          maxMtimeSeconds: this.#epoch,
        },
        { signal },
      );
    });
  }

  async #writeFiles(step: FilesStep, parent: ParentState, report: StepReport): Promise<StepOutcome> {
    const { build, engine, signal } = this.#context;
    const actions = await Promise.all(
      step.actions.map((action) => resolveAction(this.#context, action, this.#filesOf, report)),
    );
    const start = step.link ? { image: "", diffIds: [], platform: parent.platform } : parent;
    const { image } = start;
    const key = this.#key(start, { kind: "files", actions: actions.map((action) => action.key) });
    const written = await this.#cached(key, step, image, report, async () => {
      const messages = await Promise.all(actions.map((action) => action.message()));
      const record = recordOf(key, step);
      return engine.builds.writeFiles(
        { build, record, image, actions: messages, maxMtimeSeconds: this.#epoch },
        { signal },
      );
    });
    return step.link && parent.image !== "" ? this.#rebase(step, parent, written, report) : written;
  }

  /** Rebases the layer of `COPY --link` onto the previous layers. */
  async #rebase(
    step: Step,
    parent: ParentState,
    layer: StepOutcome,
    report: StepReport,
  ): Promise<StepOutcome> {
    const { build, engine, signal } = this.#context;
    const key = this.#key(parent, { kind: "link", layer: layer.entries });
    const found = step.noCache || !this.#useCache ? undefined : await this.#find(key, step, parent.image);
    if (found) return outcomeOf(key, found, layer.cached, layer);
    report.start();
    const record = recordOf(key, step);
    const result = await engine.builds.rebase(
      { build, record, image: parent.image, layer: layer.result.image },
      { signal },
    );
    return outcomeOf(key, result, layer.cached, layer);
  }

  /** Writes a here-document script to an image, which is mounted for the command. */
  async #writeScript({ script }: RunStep): Promise<string> {
    if (!script) return "";
    const { build, engine, signal } = this.#context;
    const value = {
      path: `/${script.name}`,
      name: "",
      data: Buffer.from(script.content),
      owner: "",
      mode: "0755",
    };
    const actions = [{ kind: { $case: "file" as const, value } }];
    const record = { key: "", description: "preparing inline document", kind: "regular" };
    const replies = engine.builds.writeFiles(
      { build, record, image: "", actions, maxMtimeSeconds: this.#epoch },
      { signal },
    );
    return (await this.#resultOf(replies, () => {})).image;
  }

  async #cached(
    key: string,
    step: Step,
    parent: string,
    report: StepReport,
    execute: () => Promise<Replies>,
  ): Promise<StepOutcome> {
    const { signal } = this.#context;
    const mayReuse = this.#useCache && !step.noCache;
    let shared = false;
    while (mayReuse) {
      const running = this.#runningSteps.get(key);
      if (running) {
        report.start();
        const error = await running.follow((reply) => pass(reply, report), signal);
        // a failed command would fail in this build too; after any other error, this build runs the step
        // itself
        if (error instanceof CommandFailedError) throw new CommandFailedError(error);
        shared = true;
      }
      const result = await this.#find(key, step, parent);
      if (result) return outcomeOf(key, result, !shared);
      if (!this.#runningSteps.get(key)) break;
    }
    const result = await this.#runningSteps.lead(key, (share) =>
      this.#inTurn(async () => {
        report.start();
        const listen = (reply: BuildReply) => {
          pass(reply, report);
          share(reply);
        };
        return this.#resultOf(await execute(), listen, step);
      }),
    );
    return outcomeOf(key, result, false);
  }

  /** Runs `action` within the limit of concurrent steps. */
  async #inTurn<T>(action: () => Promise<T>): Promise<T> {
    const { signal } = this.#context;
    try {
      return await this.#stepLimit.run(action, signal);
    } catch (error) {
      throwIfCanceled(signal);
      throw error;
    }
  }

  /** A step's result from the node's cache, or else from an image of `--cache-from`. */
  async #find(key: string, step: Step, parent: string): Promise<StepResult | undefined> {
    const { build, engine, signal } = this.#context;
    const result = await engine.builds.findStep({ build, key }, { signal });
    if (result.image !== "") return result;
    const imported = this.#imported.get(key);
    if (!imported) return undefined;
    const { source, layer, createdNanos } = imported;
    const request = { build, record: recordOf(key, step), image: parent, source, layer, createdNanos };
    return engine.builds.importStep(request, { signal });
  }

  async #resultOf(replies: Replies, listen: (reply: BuildReply) => void, step?: Step): Promise<StepResult> {
    const command = step?.kind === "run" ? step.arguments.join(" ") : "";
    let result: StepResult | undefined;
    for await (const reply of replies) {
      if (reply.kind?.$case === "result") result = reply.kind.value;
      else if (reply.kind?.$case === "exitCode")
        throw new CommandFailedError({ command, exitCode: reply.kind.value });
      else if (reply.kind?.$case === "oomExitCode") throw outOfMemoryError(command, reply.kind.value);
      else listen(reply);
    }
    throwIfCanceled(this.#context.signal);
    if (!result)
      throw new CreelError("internal", { message: "creel-engine ended a build step without a result" });
    return result;
  }

  /** Includes SOURCE_DATE_EPOCH, which changes the timestamps of a layer's files. */
  #key({ diffIds, previous, platform }: ParentState, description: unknown): string {
    return cacheKey({
      diffIds,
      previous,
      platform,
      description,
      ...(this.#epoch > 0 && { epoch: this.#epoch }),
    });
  }
}

function outcomeOf(key: string, result: StepResult, cached: boolean, linked?: StepOutcome): StepOutcome {
  return {
    result,
    cached,
    entries: [...(linked?.entries ?? []), { key, createdNanos: result.createdNanos }],
  };
}

function recordOf(key: string, { name }: Step): StepRecord {
  return { key, description: name, kind: "regular" };
}

function pass({ kind }: BuildReply, report: StepReport): void {
  if (kind?.$case === "container") report.container(kind.value);
  if (kind?.$case === "output") report.output(kind.value.stream, kind.value.data);
  if (kind?.$case === "transfer") report.transfer("copying files:", kind.value.current, kind.value.total);
}
