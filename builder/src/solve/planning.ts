import { JobThread } from "@creel/shared/thread";
import type { Dockerfile, DockerfileWarning } from "../parse/types.ts";
import type { Image } from "../plan/image.ts";
import type { ExternalSource } from "../plan/types.ts";
import type { BuildRequest } from "../types.ts";
import { normalize, type Platform } from "../values/platform.ts";
import type { CheckedPlan, PlannerJobs } from "./planner-thread.ts";

/** Real Dockerfiles take milliseconds. */
const MAX_CPU_MS = 5_000;

/** Parses and plans for all builds. */
export const planner = new JobThread<PlannerJobs>("planner-thread", import.meta.url, MAX_CPU_MS);

/**
 * Plans the build. `configuration` looks up the images that it needs, whose ONBUILD triggers may add
 * instructions; it returns undefined for an unknown image.
 */
export async function plan(
  dockerfile: Dockerfile,
  request: BuildRequest & { allStages?: boolean },
  configuration: (source: ExternalSource) => Promise<Image | undefined>,
): Promise<CheckedPlan> {
  const { target, allStages, buildArgs, labels, platform, noCache } = request;
  const contexts = [...request.namedContexts.keys()];
  const classic = request.classic !== undefined;
  const node = nodePlatform();
  const options = { target, allStages, buildArgs, labels, platform, node, noCache, contexts, classic };
  const images = new Map<string, Image | undefined>();
  for (;;) {
    const result = await planner.run("the Dockerfile", "plan", dockerfile, options, images);
    if (!("missing" in result)) return result;
    const found = await Promise.all(result.missing.map(configuration));
    for (const [index, { key }] of result.missing.entries()) images.set(key, found[index]);
  }
}

const ARCHITECTURES: Record<string, string> = {
  x64: "amd64",
  ia32: "386",
  ppc64: "ppc64le",
  mipsel: "mipsle",
};

/** The platform of this machine, on which the steps run. */
export function nodePlatform(): Platform {
  return normalize("linux", ARCHITECTURES[process.arch] ?? process.arch, "");
}

/** The parser's and the planner's warnings for the stages that are built. */
export async function warningsOf(
  dockerfile: Dockerfile,
  { stages, warnings, copies }: CheckedPlan,
  sourceLoader: { ignorePatterns(): Promise<string[]> },
): Promise<DockerfileWarning[]> {
  const patterns = copies.length > 0 ? await sourceLoader.ignorePatterns() : [];
  const ofCopies = await planner.run("the Dockerfile", "checkCopies", copies, patterns, dockerfile.checks);
  const built = new Set(stages.map(({ selected }) => selected.index));
  return [...dockerfile.warnings, ...warnings, ...ofCopies].filter(
    ({ stage }) => stage === undefined || built.has(stage),
  );
}

/** Estimates whether any instruction reads the context; only the plan is authoritative. */
export function readsContext({ stages }: Dockerfile): boolean {
  return stages.some(({ instructions }) =>
    instructions.some(
      (instruction) =>
        (instruction.name === "COPY" || instruction.name === "ADD") &&
        instruction.from === "" &&
        instruction.sources.length > 0,
    ),
  );
}
