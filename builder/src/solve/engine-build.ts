import { CreelError, messageOf } from "@creel/shared";
import type { Dockerfile } from "../parse/types.ts";
import { encodeImage } from "../plan/image-document.ts";
import type { Build, BuildEvent, BuildRequest, BuildResult, FilesExport } from "../types.ts";
import { CanceledError, throwIfCanceled } from "./canceled.ts";
import type { BuilderDependencies } from "./dependencies.ts";
import { inspectDockerfile, type SharedSteps, type SolveCall, solve } from "./solve.ts";

type Listener = (event: BuildEvent) => void;

/** Begins a build in the engine, which lasts until {@link Build.end} or until `signal` aborts. */
export async function beginBuild(
  ports: BuilderDependencies,
  shared: SharedSteps,
  listener: Listener,
  signal: AbortSignal,
): Promise<Build> {
  const end = new AbortController();
  const ended = AbortSignal.any([signal, end.signal]);
  const refs = ports.engine.builds.begin({}, { signal: ended })[Symbol.asyncIterator]();
  const first = await refs.next();
  throwIfCanceled(ended);
  if (first.done) throw new CreelError("internal", { message: "creel-engine did not begin the build" });
  const build = new EngineBuild(ports, shared, listener, first.value.id, ended, end);
  // the build lasts as long as this call, which sends no further messages
  refs.next().then(
    () => build.lose(undefined),
    (error) => build.lose(error),
  );
  return build;
}

class EngineBuild implements Build {
  readonly #ports: BuilderDependencies;
  readonly #shared: SharedSteps;
  readonly #listener: Listener;
  readonly #id: string;
  readonly #signal: AbortSignal;
  readonly #end: AbortController;
  /** SOURCE_DATE_EPOCH of each result. */
  readonly #epochs = new WeakMap<BuildResult, number>();
  /** Why the engine ended the build. */
  #lost: CreelError | undefined;

  constructor(
    ports: BuilderDependencies,
    shared: SharedSteps,
    listener: Listener,
    id: string,
    signal: AbortSignal,
    end: AbortController,
  ) {
    this.#ports = ports;
    this.#shared = shared;
    this.#listener = listener;
    this.#id = id;
    this.#signal = signal;
    this.#end = end;
  }

  solve(request: BuildRequest): Promise<BuildResult> {
    return this.#during(async () => {
      const { result, epoch } = await solve(this.#call(request), this.#shared);
      this.#epochs.set(result, epoch);
      return result;
    });
  }

  inspect(request: BuildRequest): Promise<Dockerfile> {
    return this.#during(() => inspectDockerfile(this.#call(request)));
  }

  exportImage({ layers, config }: BuildResult, names: string[]): Promise<string> {
    return this.#during(async (signal) => {
      const { builds } = this.#ports.engine;
      const request = { build: this.#id, layers, config: encodeImage(config), names };
      return (await builds.createImage(request, { signal })).ref;
    });
  }

  exportFiles(result: BuildResult, to: FilesExport, progress?: (bytes: number) => void): Promise<void> {
    return this.#during(async (signal) => {
      const maxMtimeSeconds = this.#epochs.get(result) ?? 0;
      const request = { ...to, build: this.#id, image: result.layers, maxMtimeSeconds };
      for await (const { kind } of this.#ports.engine.builds.exportFiles(request, { signal }))
        if (kind?.$case === "transfer") progress?.(kind.value.current);
    });
  }

  end(): void {
    this.#end.abort();
  }

  async waitUntilDeleted(timeoutMs: number): Promise<void> {
    if (this.#lost) return;
    // the engine deletes the files even if the wait fails
    await this.#ports.engine.builds.waitUntilDeleted({ id: this.#id }, { timeoutMs }).catch(() => {});
  }

  /** Called when the engine no longer has the build. */
  lose(error: unknown): void {
    if (this.#signal.aborted) return;
    this.#lost =
      error instanceof CreelError
        ? error
        : new CreelError("internal", { message: `creel-engine ended the build: ${messageOf(error)}` });
    this.end();
  }

  #call(request: BuildRequest): SolveCall {
    const [ports, listener, build, signal] = [this.#ports, this.#listener, this.#id, this.#signal];
    return { ports, listener, build, request, signal };
  }

  async #during<T>(action: (signal: AbortSignal) => Promise<T>): Promise<T> {
    try {
      throwIfCanceled(this.#signal);
      const result = await action(this.#signal);
      throwIfCanceled(this.#signal);
      return result;
    } catch (error) {
      throw this.#lost ?? (this.#signal.aborted ? new CanceledError() : error);
    }
  }
}
