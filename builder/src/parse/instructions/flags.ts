import { syntaxError } from "../error.ts";
import { didYouMean } from "../text/suggest.ts";

/** `boolean`: `--link` or `--link=false`; `text`: `--from=x`; `list`: the same, several times. */
type Kind = "boolean" | "text" | "list";
type Value<K extends Kind> = K extends "boolean"
  ? boolean | undefined
  : K extends "text"
    ? string | undefined
    : string[];

/** Parses an instruction's flags. `kinds` lists the supported ones. */
export function readFlags<const Kinds extends Record<string, Kind>>(
  flags: string[],
  kinds: Kinds,
): { -readonly [Name in keyof Kinds]: Value<Kinds[Name]> } {
  const values = new Map<string, boolean | string | string[]>();
  for (const [name, kind] of Object.entries(kinds)) if (kind === "list") values.set(name, []);
  for (const flag of flags) {
    const equals = flag.indexOf("=");
    const written = equals < 0 ? flag : flag.slice(0, equals);
    const value = equals < 0 ? undefined : flag.slice(equals + 1);
    const name = written.slice(2);
    const kind = Object.hasOwn(kinds, name) ? kinds[name] : undefined;
    if (kind === undefined) {
      throw syntaxError(`unknown flag: ${written}${didYouMean(name, Object.keys(kinds))}`);
    }
    const before = values.get(name);
    if (Array.isArray(before)) before.push(required(written, value));
    else if (before !== undefined) throw syntaxError(`duplicate flag specified: ${written}`);
    else values.set(name, kind === "text" ? required(written, value) : toBoolean(written, value));
  }
  return Object.fromEntries(Object.keys(kinds).map((name) => [name, values.get(name)])) as {
    [Name in keyof Kinds]: Value<Kinds[Name]>;
  };
}

function required(flag: string, value: string | undefined): string {
  if (value === undefined) throw syntaxError(`missing a value on flag: ${flag}`);
  return value;
}

function toBoolean(flag: string, value: string | undefined): boolean {
  if (value === "") throw syntaxError(`missing a value on flag: ${flag}`);
  const word = value?.toLowerCase() ?? "true";
  if (word !== "true" && word !== "false") {
    throw syntaxError(`expecting boolean value for flag ${flag}, not: ${value}`);
  }
  return word === "true";
}
