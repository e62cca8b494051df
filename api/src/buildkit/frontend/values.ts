import { type CreelError, invalid } from "@creel/shared";
import type { Ulimit } from "@creel/shared/gen/engine/v1/container.ts";

/** Options of BuildKit's Dockerfile frontend, by name. */
export type Options = ReadonlyMap<string, string>;

/** The options that begin with `prefix`, without it. */
export function withPrefix(options: Options, prefix: string): Record<string, string> {
  return Object.fromEntries(
    [...options]
      .filter(([name]) => name.startsWith(prefix))
      .map(([name, v]) => [name.slice(prefix.length), v]),
  );
}

/** An option that is a whole number; undefined if it is absent. */
export function integerOption(options: Options, name: string): number | undefined {
  const text = options.get(name) ?? "";
  if (text === "") return undefined;
  const value = Number(text);
  if (/^-?\d+$/.test(text) && Number.isSafeInteger(value)) return value;
  throw invalidValue(name, text, "a whole number");
}

/** A list in the format of CSV, whose fields may be in quotes. */
export function listOption(options: Options, name: string): string[] {
  const text = options.get(name) ?? "";
  const fields = text.match(/"(?:[^"]|"")*"|[^,]+/g) ?? [];
  return fields.map((field) => (field.startsWith('"') ? field.slice(1, -1).replaceAll('""', '"') : field));
}

/** `add-hosts`: `name=ip`, as `name:ip`. */
export function hostsOption(options: Options): string[] {
  return listOption(options, "add-hosts").map((field) => {
    const at = field.indexOf("=");
    if (at <= 0) throw invalidValue("add-hosts", field, "NAME=ADDRESS");
    return `${field.slice(0, at).toLowerCase()}:${field.slice(at + 1)}`;
  });
}

/** `ulimit`: `name=soft[:hard]`. */
export function ulimitsOption(options: Options): Ulimit[] {
  return listOption(options, "ulimit").map((field) => {
    const [, name = "", soft = "", hard = soft] = /^(\w+)=(-?\d+)(?::(-?\d+))?$/.exec(field) ?? [];
    if (name === "") throw invalidValue("ulimit", field, "NAME=SOFT[:HARD]");
    return { name, soft: Number(soft), hard: Number(hard) };
  });
}

/** The error for an option whose value has the wrong form. */
export function invalidValue(name: string, value: string, expected: string): CreelError {
  return invalid(`invalid ${name} ${value}: it must be ${expected}`);
}
