import { parseDockerfile } from "../../src/parse/dockerfile.ts";
import { emptyImage, type Image, type ImageConfig } from "../../src/plan/image.ts";
import { type Plan, planBuild } from "../../src/plan/plan.ts";
import { Scope } from "../../src/plan/scope.ts";
import { selectStages } from "../../src/plan/select.ts";
import type { FilesStep, PlannedStage, PlanOptions, RunStep, Step } from "../../src/plan/types.ts";

const node = { os: "linux", architecture: "amd64", variant: "" };

/** Images by their short names; all others are empty. */
export type BaseImages = Record<string, Partial<ImageConfig>>;

/** Plans a Dockerfile with all images that it needs. */
export function planOf(
  lines: string | string[],
  options: Partial<PlanOptions> = {},
  bases: BaseImages = {},
): Plan & { scope: Scope } {
  const text = [lines].flat().join("\n");
  const scope = Scope.create(parseDockerfile(text, "Dockerfile"), {
    target: "",
    buildArgs: {},
    labels: {},
    platform: "",
    node,
    noCache: false,
    contexts: [],
    ...options,
  });
  const images = new Map<string, Image | undefined>();
  for (;;) {
    const selection = selectStages(scope, images);
    const missing = [...selection.externals.values()].filter(({ key }) => !images.has(key));
    if (missing.length === 0) return { ...planBuild(scope, selection, images), scope };
    for (const { key, original, platform } of missing) {
      const image = emptyImage(platform);
      images.set(key, { ...image, config: { ...image.config, ...bases[original] } });
    }
  }
}

/** All steps in the order of the Dockerfile. */
export function stepsOf({ stages }: Plan): Step[] {
  return stages.flatMap(stepsOfStage);
}

export function stepsOfStage({ instructions }: PlannedStage): Step[] {
  return instructions.flatMap(({ step }) => step ?? []);
}

/** The names of all steps, with those of the base images. */
export function namesOf({ stages }: Plan): string[] {
  return stages
    .flatMap((stage) => [stage.baseName, ...stepsOfStage(stage).map(({ name }) => name)])
    .filter(Boolean);
}

/** The only `RUN`. */
export function runOf(plan: Plan): RunStep {
  return stepsOf(plan).find((step) => step.kind === "run")!;
}

/** The last `COPY`, `ADD` or `WORKDIR`. */
export function filesOf(plan: Plan): FilesStep {
  return stepsOf(plan).findLast((step) => step.kind === "files")!;
}

/** What the image's history says of this build. */
export function historyOf({ image }: Plan): string[] {
  return image.history.map(({ createdBy, emptyLayer }) => `${createdBy}${emptyLayer ? "" : " *"}`);
}
