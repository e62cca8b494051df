import { DockerfileError } from "../error.ts";
import type { CheckOptions, Dockerfile, DockerfileWarning, LineRange } from "../types.ts";
import { type RuleName, type RuleValues, rulePage, rules } from "./rules.ts";

/** The location of a rule violation. */
interface Location {
  lines: LineRange;
  checks?: CheckOptions;
}

/**
 * Creates the warning for a rule violation; undefined if `# check=` disables the rule. `values` are the
 * parameters of the rule's message in rules.ts.
 */
export function warning<Name extends RuleName>(
  rule: Name,
  values: RuleValues<Name>,
  location: Location,
  options: CheckOptions,
): DockerfileWarning | undefined {
  const {
    description,
    message,
    experimental = false,
  } = rules[rule] as {
    description: string;
    message(...values: string[]): string;
    experimental?: boolean;
  };
  const listed = [options, location.checks].some((each) => {
    const names = experimental ? each?.experimental : each?.skip;
    return names === "all" || names?.includes(rule);
  });
  if (listed !== experimental) return undefined;
  return { rule, description, url: rulePage(rule), message: message(...values), lines: [location.lines] };
}

/** With `# check=error=true`, the error that fails a build with these warnings. */
export function warningsError(
  dockerfile: Pick<Dockerfile, "name" | "text" | "checks">,
  warnings: DockerfileWarning[],
): DockerfileError | undefined {
  if (!dockerfile.checks.error || warnings.length === 0) return undefined;
  const names = new Set(warnings.map(({ rule }) => rule));
  return new DockerfileError(
    `lint violation found for rules: ${[...names].join(", ")}`,
    dockerfile,
    warnings.flatMap(({ lines }) => lines),
  );
}
