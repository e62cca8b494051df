// The worker thread that parses and plans Dockerfiles. Other modules import only its types.
import { IgnorePatterns, parseIgnoreFile } from "@creel/shared/text";
import { serveJobs } from "@creel/shared/thread";
import { parseDockerfile } from "../parse/dockerfile.ts";
import type { CheckOptions, Dockerfile, DockerfileWarning } from "../parse/types.ts";
import { type ContextCopy, contextCopies, PlanChecks } from "../plan/checks.ts";
import { type Plan, planBuild } from "../plan/plan.ts";
import { Scope } from "../plan/scope.ts";
import { selectStages } from "../plan/select.ts";
import type { ExternalSource, KnownImages, PlanOptions } from "../plan/types.ts";

/** A plan, with the warnings and context copies that planning has found. */
export interface CheckedPlan extends Plan, Pick<Scope, "globals"> {
  warnings: DockerfileWarning[];
  copies: ContextCopy[];
}

/** The plan, or the images whose configuration it needs first. */
function plan(
  dockerfile: Dockerfile,
  options: PlanOptions,
  images: KnownImages,
): CheckedPlan | { missing: ExternalSource[] } {
  const scope = Scope.create(dockerfile, options);
  const selection = selectStages(scope, images);
  const missing = [...selection.externals.values()].filter(({ key }) => !images.has(key));
  if (missing.length > 0) return { missing };
  const planned = planBuild(scope, selection, images);
  return {
    ...planned,
    globals: scope.globals,
    warnings: scope.checks.warnings,
    copies: contextCopies(planned.stages),
  };
}

function checkCopies(copies: ContextCopy[], patterns: string[], options: CheckOptions): DockerfileWarning[] {
  const checks = new PlanChecks(options);
  checks.ignoredFiles(copies, patterns);
  return checks.warnings;
}

function ignoredAmong(paths: string[], ignoreFile: Buffer): string[] {
  const ignored = new IgnorePatterns(parseIgnoreFile(ignoreFile));
  return paths.filter((path) => ignored.excludes(path));
}

const jobs = { parseDockerfile, parseIgnoreFile, plan, checkCopies, ignoredAmong };
/** The jobs that the thread offers. */
export type PlannerJobs = typeof jobs;

serveJobs(jobs);
