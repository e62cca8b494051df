import { refuseClusterValue, takesClusterValues } from "./cluster-values.ts";
import type { Problems, SourcePosition } from "./problems.ts";
import { mapText, type Node } from "./yaml/node.ts";

/** Looks up a variable; undefined if it is not set. */
export type Lookup = (name: string) => string | undefined;

const NAME = /^[_a-zA-Z][_a-zA-Z0-9]*/;
const MAX_DEPTH = 16;
const MAX_LENGTH = 1 << 20;

/**
 * Substitutes variables in all strings of a file: `$X ${X} ${X:-d} ${X-d} ${X:?e} ${X?e} ${X:+a} ${X+a}`; `$$` is a
 * `$`.
 */
export function substitute(root: Node, lookup: Lookup, problems: Problems): Node {
  return mapText(root, "", (scalar, path) => {
    const text = scalar.value as string;
    if (!text.includes("$")) return scalar;
    const value = expand(text, lookup, (name) => {
      problems.warnings.add(unsetText(name));
    });
    if (typeof value !== "string") report(problems, scalar.position, path, text, value);
    else if (takesClusterValues(path) || !refuseClusterValue(value, path, scalar.position, problems))
      return { ...scalar, value, source: value };
    return scalar;
  });
}

/** How the files use a variable, in the terms of `docker compose config --variables`. */
export interface VariableUse {
  Name: string;
  DefaultValue: string;
  /** The replacement in `${X:+replacement}`. */
  PresenceValue: string;
  Required: boolean;
}

/** The variables in a string, including those nested in default values. */
export function variablesIn(text: string): VariableUse[] {
  const found: VariableUse[] = [];
  const open: ({ use: VariableUse; operator: string; start: number } | undefined)[] = [];
  const isBalanced = hasBalancedBraces(text);
  for (const match of text.matchAll(/\$\$|\$([_a-z]\w*)|\$\{([_a-z]\w*)(?::?([-?+]))?|[{}]/gi)) {
    const [token, bare, braced, operator = ""] = match;
    const Name = bare ?? braced;
    if (Name !== undefined) {
      const use = { Name, DefaultValue: "", PresenceValue: "", Required: operator === "?" };
      found.push(use);
      if (braced) open.push({ use, operator, start: match.index + token.length });
    }
    if (token === "{" && isBalanced) open.push(undefined);
    const closed = token === "}" ? open.pop() : undefined;
    if (closed?.operator === "-") closed.use.DefaultValue = text.slice(closed.start, match.index);
    if (closed?.operator === "+") closed.use.PresenceValue = text.slice(closed.start, match.index);
  }
  return found;
}

/** Adds the variables of a file. One that is used several times is required if any use requires it, and has its first default. */
export function collectVariables(root: Node, known: Map<string, VariableUse>): void {
  mapText(root, "", (scalar) => {
    for (const use of variablesIn(String(scalar.value))) {
      const first = known.get(use.Name) ?? use;
      known.set(use.Name, {
        Name: use.Name,
        DefaultValue: first.DefaultValue || use.DefaultValue,
        PresenceValue: first.PresenceValue || use.PresenceValue,
        Required: first.Required || use.Required,
      });
    }
    return scalar;
  });
}

/** The warning for an unset variable, in docker compose's wording. */
export function unsetText(name: string): string {
  return `The "${name}" variable is not set. Defaulting to a blank string.`;
}

function report(
  problems: Problems,
  position: SourcePosition,
  path: string,
  text: string,
  failure: ExpansionFailure,
): void {
  if (failure.required !== undefined) {
    problems.missing.add(failure.required);
    problems.add(position, path, `required variable ${failure.required} is missing a value${failure.why}`);
  } else
    problems.add(
      position,
      path,
      `invalid interpolation in "${text}"${failure.why}`,
      "write $$ for a literal $",
    );
}

interface ExpansionFailure {
  required?: string;
  why: string;
}

/**
 * Expands the variables in a text, or returns the error. `onUnset` is called with each variable that is not set. A `$`
 * that begins no variable stands for itself.
 */
export function expand(
  text: string,
  lookup: Lookup,
  onUnset: (name: string) => void,
): string | ExpansionFailure {
  try {
    const { value } = new Expander(lookup, onUnset, hasBalancedBraces(text)).run(text, 0, false, 0);
    if (value.length > MAX_LENGTH) return { why: `: longer than ${MAX_LENGTH} characters` };
    return value;
  } catch (error) {
    if (error instanceof ExpansionError) return error.failure;
    throw error;
  }
}

/** Whether each `{` within a variable has its `}`, as in a default that is JSON. If not, the first `}` ends a variable. */
function hasBalancedBraces(text: string): boolean {
  let open = 0;
  for (const [token] of text.matchAll(/\$\$|\$?\{|\}/g)) {
    if (token === "${" || (open > 0 && token === "{")) open++;
    else if (open > 0 && token === "}") open--;
  }
  return open === 0;
}

class ExpansionError extends Error {
  readonly failure: ExpansionFailure;
  constructor(failure: ExpansionFailure) {
    super(failure.why);
    this.failure = failure;
  }
}

class Expander {
  readonly #lookup: Lookup;
  readonly #onUnset: (name: string) => void;
  readonly #hasBalancedBraces: boolean;
  constructor(lookup: Lookup, onUnset: (name: string) => void, isBalanced: boolean) {
    this.#hasBalancedBraces = isBalanced;
    this.#lookup = lookup;
    this.#onUnset = onUnset;
  }

  /** Expands from `start` to the end, or to the closing brace of `${`. */
  run(text: string, start: number, inBraces: boolean, depth: number): { value: string; end: number } {
    if (depth > MAX_DEPTH) throw new ExpansionError({ why: `: nested deeper than ${MAX_DEPTH} levels` });
    let value = "";
    let i = start;
    let open = 0;
    while (i < text.length && !(inBraces && open === 0 && text[i] === "}")) {
      if (text[i] !== "$") {
        if (text[i] === "{" && this.#hasBalancedBraces) open++;
        else if (text[i] === "}") open--;
        value += text[i++];
        continue;
      }
      const next = text[i + 1];
      if (next === "$") {
        value += "$";
        i += 2;
      } else if (next === "{") {
        const braced = this.#expandBraces(text, i + 2, depth);
        value += braced.value;
        i = braced.end;
      } else {
        const name = NAME.exec(text.slice(i + 1))?.[0];
        value += name === undefined ? "$" : this.#valueOf(name);
        i += 1 + (name?.length ?? 0);
      }
    }
    if (inBraces && i >= text.length) throw new ExpansionError({ why: ": a } is missing" });
    return { value, end: i };
  }

  #expandBraces(text: string, start: number, depth: number): { value: string; end: number } {
    const name = NAME.exec(text.slice(start))?.[0];
    if (name === undefined)
      throw new ExpansionError({ why: `: a name must follow \${ at character ${start - 1}` });
    const rest = start + name.length;
    if (text[rest] === "}") return { value: this.#valueOf(name), end: rest + 1 };
    if (rest >= text.length) throw new ExpansionError({ why: ": a } is missing" });
    const operator = /^:?[-?+]/.exec(text.slice(rest))?.[0];
    if (operator === undefined)
      throw new ExpansionError({ why: `: what follows ${name} must be one of } :- - :? ? :+ +` });
    const given = this.#lookup(name);
    const isSet = given !== undefined && !(operator[0] === ":" && given === "");
    const isUsed = operator.endsWith("+") ? isSet : !isSet;
    const { value: word, end } = isUsed
      ? this.run(text, rest + operator.length, true, depth + 1)
      : new Expander(
          // The unused operand is parsed only to find its end, so treat all its variables as set.
          () => "unused",
          () => {},
          this.#hasBalancedBraces,
        ).run(text, rest + operator.length, true, depth + 1);
    if (operator.endsWith("?") && !isSet)
      throw new ExpansionError({ required: name, why: word === "" ? "" : `: ${word}` });
    if (isUsed) return { value: word, end: end + 1 };
    return { value: isSet ? given : "", end: end + 1 };
  }

  #valueOf(name: string): string {
    const value = this.#lookup(name);
    if (value === undefined) this.#onUnset(name);
    return value ?? "";
  }
}
