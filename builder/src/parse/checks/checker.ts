import type { CheckOptions, DockerfileWarning, LineRange } from "../types.ts";
import type { RuleName, RuleValues } from "./rules.ts";
import { warning } from "./warning.ts";

/** Collects warnings while a Dockerfile is read. */
export class Checker {
  readonly warnings: DockerfileWarning[] = [];
  readonly options: CheckOptions;

  constructor(options: CheckOptions) {
    this.options = options;
  }

  /** Reports a rule violation. With `stage`, the warning only applies to builds of that stage. */
  report<Name extends RuleName>(
    rule: Name,
    values: RuleValues<Name>,
    place: { lines: LineRange; checks?: CheckOptions },
    stage?: number,
  ): void {
    const found = warning(rule, values, place, this.options);
    if (found !== undefined) this.warnings.push(stage === undefined ? found : { ...found, stage });
  }
}
