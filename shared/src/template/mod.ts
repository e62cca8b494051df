import { TemplateError } from "./error.ts";
import type { Fn } from "./functions.ts";
import { parse } from "./parse.ts";
import { CHARACTERS_PER_WORK, run } from "./run.ts";
import { type TemplateUses, usesOf } from "./uses.ts";

export { TemplateError } from "./error.ts";
export { json, show } from "./print.ts";

/** A parsed Go template, as for `--format`. A Map in the data behaves like Go's `map[string]string`. */
export type Template = (data: unknown) => string;

export interface TemplateOptions {
  /** Functions in addition to Go's and Docker's. */
  functions?: Record<string, Fn>;
  /** The maximum number of nodes to execute; unlimited by default. */
  maxSteps?: number;
  /** A stricter limit. Each node, call and loop iteration costs 1, as do 16 characters of source or of a value. */
  maxWork?: number;
}

/** Parses a template. Both this and executing it throw {@link TemplateError}. */
export function template(source: string, options: TemplateOptions = {}): Template {
  if (source.length / CHARACTERS_PER_WORK > (options.maxWork ?? Number.POSITIVE_INFINITY))
    throw new TemplateError("the template is too long");
  const nodes = withErrorPrefix("template parsing error: ", () => parse(source));
  return (data) => withErrorPrefix("template parsing error: executing: ", () => run(nodes, data, options));
}

/** The fields and functions that a template refers to. Throws {@link TemplateError} for a syntax error. */
export function templateUses(source: string): TemplateUses {
  return withErrorPrefix("template parsing error: ", () => usesOf(parse(source)));
}

function withErrorPrefix<T>(prefix: string, work: () => T): T {
  try {
    return work();
  } catch (error) {
    if (error instanceof TemplateError)
      throw new TemplateError(prefix + error.message, prefix + error.withoutQuotes);
    if (error instanceof RangeError)
      throw new TemplateError(`${prefix}it is nested too deeply, or a value is out of range`);
    throw error;
  }
}
