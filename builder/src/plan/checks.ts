import { posix } from "node:path";
import type { Steps } from "@creel/shared";
import { IgnorePatterns, nearest } from "@creel/shared/text";
import type { RuleName, RuleValues } from "../parse/checks/rules.ts";
import { warning } from "../parse/checks/warning.ts";
import type { CheckOptions, Dockerfile, DockerfileWarning, LineRange } from "../parse/types.ts";
import { formatPlatform, type Platform } from "../values/platform.ts";
import type { PlannedStage } from "./types.ts";

/** Each compares a name with all variables. */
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
  *ignoredFiles({ stages }: Pick<Dockerfile, "stages">, built: PlannedStage[], patterns: string[]): Steps {
    // with exceptions, an excluded directory can have files that are not
    if (patterns.some((pattern) => pattern.startsWith("!"))) return;
    const ignored = new IgnorePatterns(patterns);
    const all = patterns.some((pattern) => ["*", "**", "**/*"].includes(pattern));
    for (const { selected, instructions } of built) {
      for (const { step, lines } of instructions) {
        if (step?.kind !== "files") continue;
        const place = stages[selected.index]!.instructions.find((each) => each.lines.start === lines.start);
        for (const action of step.actions) {
          if (action.kind !== "copy" || action.origin.kind !== "context") continue;
          for (const path of action.paths.map((each) => posix.normalize(each).slice(1))) {
            yield;
            if (path === "" ? !all : !ignored.excludes(path)) continue;
            const verb = place?.name === "ADD" ? "Add" : "Copy";
            this.#report("CopyIgnoredFile", [verb, path || "."], place ?? { lines });
          }
        }
      }
    }
  }

  #report<Name extends RuleName>(rule: Name, values: RuleValues<Name>, location: Location): void {
    const found = warning(rule, values, location, this.#options);
    if (found) this.warnings.push(found);
  }
}
