import { posix } from "node:path";
import { IgnorePatterns, nearest } from "@creel/shared/text";
import type { RuleName, RuleValues } from "../parse/checks/rules.ts";
import { warning } from "../parse/checks/warning.ts";
import type { CheckOptions, DockerfileWarning, LineRange } from "../parse/types.ts";
import { formatPlatform, type Platform } from "../values/platform.ts";
import type { PlannedStage } from "./types.ts";

/** Limited because each suggestion compares a name with all variables. */
const MAX_SUGGESTIONS = 100;

type Location = { lines: LineRange; checks?: CheckOptions };

/** Collects the build checks that need the plan: the base images, or the files of the context. */
export class PlanChecks {
  readonly warnings: DockerfileWarning[] = [];
  readonly #options: CheckOptions;
  #suggestions = 0;

  constructor(options: CheckOptions) {
    this.#options = options;
  }

  /** Variables that neither the Dockerfile nor the base image define. */
  undefinedVariables(missing: Iterable<string>, known: Iterable<string>, location: Location): void {
    for (const name of missing) {
      const similar = this.#suggestions++ < MAX_SUGGESTIONS ? nearest(name, known) : undefined;
      this.#report("UndefinedVar", [name, similar ?? ""], location);
    }
  }

  basePlatform(image: string, actual: Platform, expected: Platform, location: Location): void {
    if (actual.os === expected.os && actual.architecture === expected.architecture) return;
    this.#report(
      "InvalidBaseImagePlatform",
      [image, formatPlatform(expected), formatPlatform(actual)],
      location,
    );
  }

  /** Files that are copied from the context although .dockerignore excludes them. */
  ignoredFiles(copies: ContextCopy[], patterns: string[]): void {
    // with `!` patterns, an excluded directory may contain included files
    if (patterns.some((pattern) => pattern.startsWith("!"))) return;
    const ignored = new IgnorePatterns(patterns);
    const all = patterns.some((pattern) => ["*", "**", "**/*"].includes(pattern));
    for (const { verb, paths, location } of copies)
      for (const path of paths.map((each) => posix.normalize(each).slice(1)))
        if (path === "" ? all : ignored.excludes(path))
          this.#report("CopyIgnoredFile", [verb, path || "."], location);
  }

  #report<Name extends RuleName>(rule: Name, values: RuleValues<Name>, location: Location): void {
    const found = warning(rule, values, location, this.#options);
    if (found) this.warnings.push(found);
  }
}

/** Paths that an instruction copies from the build context. */
export interface ContextCopy {
  verb: "Add" | "Copy";
  paths: string[];
  location: Location;
}

/** What the planned stages copy from the build context. */
export function contextCopies(stages: PlannedStage[]): ContextCopy[] {
  return stages.flatMap(({ selected, instructions }) =>
    instructions.flatMap(({ step, lines }): ContextCopy[] => {
      if (step?.kind !== "files") return [];
      const place = selected.stage.instructions.find((each) => each.lines.start === lines.start);
      return step.actions.flatMap((action) =>
        action.kind === "copy" && action.origin.kind === "context"
          ? {
              verb: place?.name === "ADD" ? "Add" : "Copy",
              paths: action.paths,
              location: place ?? { lines },
            }
          : [],
      );
    }),
  );
}
