import type { Semaphore } from "@creel/shared";
import { invalid, messageOf } from "@creel/shared";
import { warningsError } from "../parse/checks/warning.ts";
import type { DockerfileError } from "../parse/error.ts";
import type { Dockerfile } from "../parse/types.ts";
import { sourceDateEpoch } from "../plan/arguments.ts";
import type { BuildEvent, BuildRequest, BuildResult } from "../types.ts";
import { parsePlatform } from "../values/platform.ts";
import { timeOfConfiguration, unusedArgsWarning } from "./classic.ts";
import { ContextFiles } from "./context-files.ts";
import { type Definition, loadDefinition } from "./definition.ts";
import type { BuilderDependencies } from "./dependencies.ts";
import { ImageLoader } from "./images.ts";
import { importCaches } from "./inline-cache.ts";
import { nodePlatform, plan, planner, readsContext, warningsOf } from "./planning.ts";
import { Progress } from "./progress.ts";
import type { RunningSteps } from "./running-steps.ts";
import type { SolveContext } from "./solve-context.ts";
import { SourceLoader } from "./source-loader.ts";
import { StageRunner } from "./stages.ts";
import { StepRunner } from "./steps.ts";

/** What all builds share. */
export interface SharedSteps {
  runningSteps: RunningSteps;
  stepLimit: Semaphore;
}

/** One solve request within an engine build. */
export interface SolveCall {
  ports: BuilderDependencies;
  listener: (event: BuildEvent) => void;
  /** The engine's id of the build. */
  build: string;
  request: BuildRequest;
  /** Aborts when the build ends. */
  signal: AbortSignal;
}

/** Runs the requested build, without exporting it. `epoch` is SOURCE_DATE_EPOCH; 0: none. */
export async function solve(
  call: SolveCall,
  shared: SharedSteps,
): Promise<{ result: BuildResult; epoch: number }> {
  const failed = new AbortController();
  const context = contextOf({ ...call, signal: AbortSignal.any([call.signal, failed.signal]) });
  const { dockerfile, images, sourceLoader, step } = await prepare(context);
  if (readsContext(dockerfile)) sourceLoader.preloadIgnoreFile();
  const steps = await plan(dockerfile, context.request, (source) =>
    sourceLoader.configuration(source, dockerfile),
  );
  const warnings = await warningsOf(dockerfile, steps, sourceLoader);
  for (const warning of warnings) context.progress.warn(step, warning, dockerfile);
  const refused = warningsError(dockerfile, warnings);
  if (refused) throw refused;
  const epoch = epochOf(context.request, steps.globals);
  const useCache = await mayUseCache(context.request, images);
  const imported = await importCaches(context, images);
  const { classic, noCache } = context.request;
  let time = epoch > 0 ? BigInt(epoch) * 1_000_000_000n : undefined;
  if (classic) time ??= await timeOfConfiguration(context, steps, useCache && noCache !== true);
  const runner = new StageRunner(
    context,
    steps,
    sourceLoader,
    (filesOf) => new StepRunner(context, shared, filesOf, { useCache, epoch, imported }),
    dockerfile,
    time,
  );
  const result = await runner.run(() => failed.abort());
  const unused = classic ? unusedArgsWarning(dockerfile, steps, classic.argNames) : "";
  if (unused !== "") context.progress.step("[internal] build arguments").output(1, Buffer.from(unused));
  return { result, epoch };
}

/** Plans the build without running anything; images that are not on the node are not pulled. */
export async function inspectDockerfile(call: SolveCall): Promise<Dockerfile> {
  const allStages = call.request.target === "";
  const { dockerfile, images, sourceLoader } = await prepare(contextOf(call));
  const steps = await plan(dockerfile, { ...call.request, allStages }, async ({ kind, name, platform }) =>
    kind === "image" ? (await images.find(name, platform))?.image : undefined,
  );
  return { ...dockerfile, warnings: await warningsOf(dockerfile, steps, sourceLoader) };
}

function contextOf({ ports, listener, build, request, signal }: SolveCall): SolveContext {
  return { ...ports, build, request, signal, progress: new Progress(listener, ports.clock, signal) };
}

interface Prepared {
  dockerfile: Dockerfile;
  images: ImageLoader;
  sourceLoader: SourceLoader;
  /** The step that loaded the Dockerfile. */
  step: string;
}

async function prepare(context: SolveContext): Promise<Prepared> {
  const { request } = context;
  const node = nodePlatform();
  const images = new ImageLoader(
    context,
    request.platform === "" ? node : parsePlatform(request.platform, node),
  );
  const files = new ContextFiles(context, images);
  const definition = await loadDefinition(context, files);
  const dockerfile = await readDockerfile(definition, context);
  const sourceLoader = new SourceLoader(context, files, images, definition.ignore);
  return { dockerfile, images, sourceLoader, step: definition.step };
}

/** Parses the Dockerfile. If it has an error, the warnings for the lines before it are reported too. */
async function readDockerfile(
  definition: Definition,
  { request, progress }: SolveContext,
): Promise<Dockerfile> {
  try {
    return await planner.run(
      "the Dockerfile",
      "parseDockerfile",
      definition.text,
      definition.name,
      request.buildArgs,
    );
  } catch (error) {
    const { warnings = [], dockerfile } = error as Partial<DockerfileError>;
    if (dockerfile) for (const warning of warnings) progress.warn(definition.step, warning, dockerfile);
    throw error;
  }
}

function epochOf({ buildArgs }: BuildRequest, globals: Map<string, string>): number {
  try {
    return sourceDateEpoch((name) => buildArgs[name] ?? globals.get(name)) ?? 0;
  } catch (cause) {
    throw invalid(messageOf(cause), cause);
  }
}

/** With the classic `--cache-from`, the cache is only used if one of its images is on the node. */
async function mayUseCache({ cacheFrom = [] }: BuildRequest, images: ImageLoader): Promise<boolean> {
  if (cacheFrom.length === 0) return true;
  const found = await Promise.all(cacheFrom.map((name) => images.find(name)));
  return found.some((image) => image !== undefined);
}
