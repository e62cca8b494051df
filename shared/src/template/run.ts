import { TemplateError } from "./error.ts";
import { type Fn, functions, isTruthy } from "./functions.ts";
import type { Node, Pipe, Term } from "./parse.ts";
import { show } from "./print.ts";

/** Variables of a block; lookups continue in the enclosing block. */
class Scope {
  readonly #own = new Map<string, unknown>();
  readonly #outer: Scope | undefined;
  readonly state: State;
  constructor(state: State, outer?: Scope) {
    this.state = state;
    this.#outer = outer;
  }
  inner(): Scope {
    return new Scope(this.state, this);
  }
  declare(name: string, value: unknown): void {
    this.#own.set(name, value);
  }
  get(name: string): unknown {
    if (this.#own.has(name)) return this.#own.get(name);
    if (this.#outer === undefined) throw new TemplateError(`undefined variable "${name}"`);
    return this.#outer.get(name);
  }
  assign(name: string, value: unknown): void {
    if (this.#own.has(name)) this.#own.set(name, value);
    else if (this.#outer === undefined) throw new TemplateError(`undefined variable "${name}"`);
    else this.#outer.assign(name, value);
  }
}

type Stop = "break" | "continue" | undefined;
interface State {
  functions: Record<string, Fn>;
  out: string[];
  stepsLeft: number;
  workLeft: number;
}

/** See `maxWork`. */
export const CHARACTERS_PER_WORK = 16;

const MAX_RANGE = 1_000_000;
/** Limits a variable's length, since a template can double it repeatedly. */
const MAX_LENGTH = 32 << 20;

/** Executes a template. A field of `data` that is a function is called with the arguments that follow it. */
export function run(
  nodes: Node[],
  data: unknown,
  {
    functions: more = {},
    maxSteps = Number.POSITIVE_INFINITY,
    maxWork = Number.POSITIVE_INFINITY,
  }: { functions?: Record<string, Fn>; maxSteps?: number; maxWork?: number },
): string {
  const state: State = {
    functions: { ...functions, ...more },
    out: [],
    stepsLeft: maxSteps,
    workLeft: maxWork,
  };
  const scope = new Scope(state);
  scope.declare("$", data);
  walk(nodes, data, scope);
  return state.out.join("");
}

function spend(state: State, work: number): void {
  state.workLeft -= work;
  if (state.stepsLeft < 0 || state.workLeft < 0) throw new TemplateError("the template takes too many steps");
}

/** Charges a value's size against the work budget, and returns the value. */
function counted<T>(state: State, value: T): T {
  const items = Array.isArray(value) ? value.length : 0;
  spend(state, 1 + (typeof value === "string" ? value.length / CHARACTERS_PER_WORK : items));
  return value;
}

function walk(nodes: Node[], dot: unknown, scope: Scope): Stop {
  for (const node of nodes) {
    const stop = step(node, dot, scope);
    if (stop !== undefined) return stop;
  }
  return undefined;
}

function step(node: Node, dot: unknown, scope: Scope): Stop {
  const { state } = scope;
  state.stepsLeft--;
  spend(state, 1);
  switch (node.kind) {
    case "text":
      state.out.push(counted(state, node.text));
      return undefined;
    case "action": {
      const value = evaluate(node.pipe, dot, scope);
      if (node.pipe.variables.length === 0) state.out.push(counted(state, show(value)));
      return undefined;
    }
    case "break":
    case "continue":
      return node.kind;
    case "range":
      return range(node, dot, scope);
    default: {
      const inner = scope.inner();
      const value = evaluate(node.pipe, dot, inner);
      if (!isTruthy(value)) return walk(node.otherwise, dot, inner);
      return walk(node.body, node.kind === "with" ? value : dot, inner);
    }
  }
}

function range(node: Node & { kind: "if" | "with" | "range" }, dot: unknown, scope: Scope): Stop {
  const value = evaluate({ ...node.pipe, variables: [] }, dot, scope);
  if (typeof value === "number" && value > 0) spend(scope.state, value);
  const entries = counted(scope.state, entriesOf(value));
  if (entries.length === 0) {
    const inner = scope.inner();
    for (const name of node.pipe.variables) inner.declare(name, value);
    return walk(node.otherwise, dot, inner);
  }
  for (const [key, each] of entries) {
    const inner = scope.inner();
    const names = node.pipe.variables;
    if (names.length > 0) inner.declare(names.at(-1)!, each);
    if (names.length > 1) inner.declare(names[0]!, key);
    if (walk(node.body, each, inner) === "break") break;
  }
  return undefined;
}

function entriesOf(value: unknown): [unknown, unknown][] {
  if (value === null || value === undefined) return [];
  if (Array.isArray(value)) return [...value.entries()];
  if (typeof value === "number") {
    if (!(value <= MAX_RANGE)) throw new TemplateError("range over too large a number");
    return Array.from({ length: Math.max(0, value) }, (_, i) => [i, i]);
  }
  if (typeof value !== "object") throw new TemplateError(`range can't iterate over a ${typeof value}`);
  return Object.entries(value instanceof Map ? Object.fromEntries(value) : value).sort(([a], [b]) =>
    a < b ? -1 : 1,
  );
}

function evaluate(pipe: Pipe, dot: unknown, scope: Scope): unknown {
  let value: unknown;
  pipe.commands.forEach((command, i) => {
    value = counted(scope.state, call(command, dot, scope, i > 0 ? [value] : []));
  });
  for (const name of pipe.variables) {
    if (typeof value === "string" && value.length > MAX_LENGTH)
      throw new TemplateError("a variable is too long");
    if (pipe.declares) scope.declare(name, value);
    else scope.assign(name, value);
  }
  return value;
}

function call(command: Term[], dot: unknown, scope: Scope, piped: unknown[]): unknown {
  const [head, ...rest] = command as [Term, ...Term[]];
  if (head.kind === "function") {
    if (head.name === "and" || head.name === "or") return shortCircuit(head.name, rest, dot, scope, piped);
    const known = Object.hasOwn(scope.state.functions, head.name)
      ? scope.state.functions[head.name]
      : undefined;
    if (known === undefined) throw new TemplateError(`function "${head.name}" not defined`);
    return known(...rest.map((term) => counted(scope.state, resolveTerm(term, dot, scope))), ...piped);
  }
  const args = [...rest.map((term) => resolveTerm(term, dot, scope)), ...piped];
  const value = head.kind === "fields" ? fields(head, dot, scope, args) : resolveTerm(head, dot, scope);
  if (args.length > 0 && !(head.kind === "fields" && value !== undefined && isCallable(head, dot, scope)))
    throw new TemplateError(`can't give argument to non-function ${formatTerm(head)}`);
  return value;
}

function shortCircuit(
  name: "and" | "or",
  terms: Term[],
  dot: unknown,
  scope: Scope,
  piped: unknown[],
): unknown {
  const all = [
    ...terms.map((term) => () => resolveTerm(term, dot, scope)),
    ...piped.map((value) => () => value),
  ];
  if (all.length === 0) throw new TemplateError(`wrong number of args for ${name}: want at least 1 got 0`);
  let value: unknown;
  for (const next of all) {
    value = next();
    if (isTruthy(value) === (name === "or")) return value;
  }
  return value;
}

function resolveTerm(term: Term, dot: unknown, scope: Scope): unknown {
  switch (term.kind) {
    case "dot":
      return dot;
    case "nil":
      return null;
    case "literal":
      return term.value;
    case "variable":
      return scope.get(term.name);
    case "pipe":
      return evaluate(term.pipe, dot, scope);
    case "function":
      return call([term], dot, scope, []);
    case "fields":
      return fields(term, dot, scope, []);
  }
}

type Fields = Term & { kind: "fields" };

function fields(term: Fields, dot: unknown, scope: Scope, args: unknown[]): unknown {
  const { owner, value } = locate(term, dot, scope);
  return typeof value === "function" ? (value as (...args: unknown[]) => unknown).apply(owner, args) : value;
}

function isCallable(term: Fields, dot: unknown, scope: Scope): boolean {
  return typeof locate(term, dot, scope).value === "function";
}

function locate(term: Fields, dot: unknown, scope: Scope): { owner: unknown; value: unknown } {
  let owner: unknown;
  let value = resolveTerm(term.of, dot, scope);
  term.path.forEach((name, i) => {
    if (value === null || value === undefined) {
      throw new TemplateError(`at <${formatTerm(term, i)}>: nil data; no entry for key "${name}"`);
    }
    if (typeof value !== "object")
      throw new TemplateError(
        `at <${formatTerm(term, i + 1)}>: can't evaluate field ${name} in type ${typeof value}`,
      );
    owner = value;
    if (value instanceof Map) {
      value = value.get(name) ?? "";
      return;
    }
    if (!Object.hasOwn(value, name))
      throw new TemplateError(`at <${formatTerm(term, i + 1)}>: map has no entry for key "${name}"`);
    value = (value as Record<string, unknown>)[name];
  });
  return { owner, value };
}

function formatTerm(term: Term, fieldsShown = Number.POSITIVE_INFINITY): string {
  if (term.kind === "variable") return term.name;
  if (term.kind === "dot") return ".";
  if (term.kind !== "fields") return term.kind;
  const of = term.of.kind === "variable" ? term.of.name : "";
  return `${of}.${term.path.slice(0, fieldsShown).join(".")}`;
}
