import { TemplateError } from "./error.ts";
import type { Fn } from "./functions.ts";
import { parse } from "./parse.ts";
import { run } from "./run.ts";

export { TemplateError } from "./error.ts";
export { json, show } from "./print.ts";

/** A parsed Go template, as for `--format`. A Map in the data behaves like Go's `map[string]string`. */
export type Template = (data: unknown) => string;

export interface TemplateOptions {
  /** Functions in addition to Go's and Docker's. */
  functions?: Record<string, Fn>;
  /** The maximum number of nodes to execute; unlimited by default. */
  maxSteps?: number;
}

/** Parses a template. Both this and executing it throw {@link TemplateError}. */
export function template(source: string, options: TemplateOptions = {}): Template {
  const nodes = withErrorPrefix("template parsing error: ", () => parse(source));
  return (data) => withErrorPrefix("template parsing error: executing: ", () => run(nodes, data, options));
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
