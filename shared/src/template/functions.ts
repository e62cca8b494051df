import { TemplateError } from "./error.ts";
import { format, json, MAX_WIDTH, show } from "./print.ts";

/** A function that templates can call. */
export type Fn = (...args: unknown[]) => unknown;

const ENTITIES: Record<string, string> = { "<": "&lt;", ">": "&gt;", "&": "&amp;" };

/** Whether a value counts as true: neither zero nor empty. */
export function isTruthy(value: unknown): boolean {
  if (value === null || value === undefined || value === false || value === 0 || value === "") return false;
  if (Array.isArray(value)) return value.length > 0;
  if (value instanceof Map) return value.size > 0;
  return typeof value !== "object" || Object.keys(value).length > 0;
}

/** Go's functions and Docker's additions, except `and` and `or`, which the evaluator short-circuits. */
export const functions: Record<string, Fn> = {
  not: (value) => !isTruthy(value),
  len: (value) => {
    if (typeof value === "string") return Buffer.byteLength(value);
    if (Array.isArray(value)) return value.length;
    if (value instanceof Map) return value.size;
    if (typeof value === "object" && value !== null) return Object.keys(value).length;
    throw new TemplateError(`error calling len: len of ${value === null ? "nil pointer" : typeof value}`);
  },
  index: (value, ...keys) => keys.reduce(indexInto, value),
  slice: (value, from = 0, to) => {
    if (typeof value !== "string" && !Array.isArray(value))
      throw new TemplateError("error calling slice: can't slice that");
    const end = (to as number | undefined) ?? value.length;
    if ((from as number) < 0 || end > value.length || (from as number) > end)
      throw new TemplateError(`error calling slice: index out of range: ${show(to ?? from)}`);
    return value.slice(from as number, end);
  },
  print,
  println: (...args) => `${concatenate(args.map((arg, i) => (i > 0 ? ` ${show(arg)}` : show(arg))))}\n`,
  printf: (pattern, ...args) => format(text("printf", pattern), args),
  eq: (first, ...others) => {
    if (others.length === 0) throw new TemplateError("error calling eq: missing argument for comparison");
    return others.some((other) => equals(first, other));
  },
  ne: (a, b) => !equals(a, b),
  lt: (a, b) => compare("lt", a, b) < 0,
  le: (a, b) => compare("le", a, b) <= 0,
  gt: (a, b) => compare("gt", a, b) > 0,
  ge: (a, b) => compare("ge", a, b) >= 0,
  html: (...args) =>
    print(...args).replace(/[<>&'"]/g, (sign) => ENTITIES[sign] ?? `&#${sign.charCodeAt(0)};`),
  urlquery: (...args) =>
    encodeURIComponent(print(...args))
      .replace(/[!'()*]/g, (sign) => `%${sign.charCodeAt(0).toString(16).toUpperCase()}`)
      .replaceAll("%20", "+"),

  json: (value) => json(value),
  split: (value, separator) => text("split", value).split(text("split", separator)),
  join: (value, separator) => {
    if (value === null || value === undefined) return "";
    if (typeof value !== "object")
      throw new TemplateError("error calling join: the first argument must be a list or a map");
    const items = (value instanceof Map ? [...value.values()] : Object.values(value)).map(show);
    return (Array.isArray(value) ? items : items.sort()).join(text("join", separator));
  },
  title: (value) =>
    text("title", value).replace(
      /(^|[^\p{L}\p{N}_])(\p{L})/gu,
      (_, before, letter) => before + letter.toUpperCase(),
    ),
  lower: (value) => text("lower", value).toLowerCase(),
  upper: (value) => text("upper", value).toUpperCase(),
  pad: (value, before, after) => text("pad", value) && spaces(before) + text("pad", value) + spaces(after),
  truncate: (value, length) => text("truncate", value).slice(0, Number(length)),
};

/** Puts a space between two values if neither is a string. */
function print(...args: unknown[]): string {
  return concatenate(
    args.map((arg, i) =>
      i > 0 && typeof arg !== "string" && typeof args[i - 1] !== "string" ? ` ${show(arg)}` : show(arg),
    ),
  );
}

/** Unlike `join`, `+` copies no characters, so a repeatedly doubled string hits the length limit quickly. */
function concatenate(parts: string[]): string {
  return parts.reduce((all, part) => all + part, "");
}

function spaces(count: unknown): string {
  const number = Number(count);
  if (!(number >= 0 && number <= MAX_WIDTH)) throw new TemplateError("error calling pad: width out of range");
  return " ".repeat(number);
}

function text(name: string, value: unknown): string {
  if (typeof value === "string") return value;
  if (value === null || value === undefined) return "";
  throw new TemplateError(
    `error calling ${name}: wrong type for value; expected string; got ${typeof value}`,
  );
}

function indexInto(value: unknown, key: unknown): unknown {
  if (Array.isArray(value) || typeof value === "string") {
    const index = Number(key);
    if (!Number.isInteger(index))
      throw new TemplateError(`error calling index: cannot index with a ${typeof key}`);
    if (index < 0 || index >= value.length)
      throw new TemplateError(`error calling index: index out of range: ${index}`);
    return typeof value === "string" ? value.charCodeAt(index) : (value[index] as unknown);
  }
  if (value instanceof Map) return value.get(String(key)) ?? "";
  if (typeof value === "object" && value !== null)
    return Object.hasOwn(value, String(key)) ? (value as Record<string, unknown>)[String(key)] : "";
  throw new TemplateError("error calling index: index of untyped nil");
}

function equals(a: unknown, b: unknown): boolean {
  if (a === null || a === undefined || b === null || b === undefined) return (a ?? null) === (b ?? null);
  if (typeof a === "object" || typeof b === "object")
    throw new TemplateError("error calling eq: incompatible types for comparison");
  if (typeof a !== typeof b) throw new TemplateError("error calling eq: incompatible types for comparison");
  return a === b;
}

function compare(name: string, a: unknown, b: unknown): number {
  if (typeof a === "number" && typeof b === "number") return a - b;
  if (typeof a === "string" && typeof b === "string") return a < b ? -1 : Number(a > b);
  throw new TemplateError(`error calling ${name}: incompatible types for comparison`);
}
