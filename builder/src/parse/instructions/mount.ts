import { sizeInBytes } from "@creel/shared/text";
import { parseBoolean } from "../../values/boolean.ts";
import { quote } from "../../values/go-format.ts";
import { syntaxError } from "../error.ts";
import { didYouMean } from "../text/suggest.ts";
import type { RunMount } from "../types.ts";
import { splitCsv } from "./csv.ts";

type Option = keyof RunMount["options"];
type Type = "bind" | "cache" | "tmpfs" | "secret" | "ssh";

/** The options of a `RUN --mount`, with variables expanded. */
export interface MountOptions {
  type: Type;
  /** Empty if not set, like the other string fields. */
  target: string;
  source: string;
  from: string;
  id: string;
  sharing: "" | "shared" | "private" | "locked";
  mode: number | undefined;
  uid: number | undefined;
  gid: number | undefined;
  /** Bytes; 0: no limit. */
  size: number;
  env: string | undefined;
  required: boolean;
  readOnly: boolean;
}

const TYPES: string[] = ["bind", "cache", "tmpfs", "secret", "ssh"] satisfies Type[];
const SHARING: string[] = ["shared", "private", "locked"] satisfies MountOptions["sharing"][];

/** Maps all option names and aliases to their option. Names that map to undefined are handled separately. */
const NAMES: Record<string, Option | undefined> = {
  type: undefined,
  from: "from",
  source: "source",
  target: "target",
  readonly: "readonly",
  id: "id",
  sharing: "sharing",
  required: "required",
  size: "size",
  mode: "mode",
  uid: "uid",
  gid: "gid",
  src: "source",
  dst: "target",
  destination: "target",
  ro: "readonly",
  rw: undefined,
  readwrite: undefined,
  env: "env",
};

/** Matches values that contain variables or quotes. */
const VARIABLE = /[$'"\\`]/;

/** Options that only some mount types support. */
const ONLY: Partial<Record<Option, Type[]>> = {
  from: ["bind", "cache", "tmpfs", "ssh"],
  sharing: ["cache"],
  mode: ["cache", "secret", "ssh"],
  uid: ["cache", "secret", "ssh"],
  gid: ["cache", "secret", "ssh"],
  required: ["secret", "ssh"],
  size: ["tmpfs"],
};

/** BuildKit's error message for an option that the mount type does not support. */
function misplaced(option: Option, type: Type): string {
  if (option === "required" || option === "size") {
    return `unexpected key '${option}' for mount type '${type}'`;
  }
  if (option === "from") return "secret mount should not have a from";
  if (option !== "sharing") return `${option} not allowed for ${quote(type)} type mounts`;
  return type === "secret"
    ? "secret mount should not define sharing"
    : `invalid cache sharing set for ${type} mount`;
}

/** Reads the value of `RUN --mount`. */
export function parseMount(text: string): RunMount {
  const mount: RunMount = { type: "bind", options: {} };
  for (const field of splitCsv(text)) {
    const equals = field.indexOf("=");
    const key = (equals < 0 ? field : field.slice(0, equals)).toLowerCase();
    const value = equals < 0 ? undefined : field.slice(equals + 1);
    if (!Object.hasOwn(NAMES, key)) {
      if (value === undefined) throw syntaxError(`invalid field '${field}' must be a key=value pair`);
      throw syntaxError(`unexpected key '${key}' in '${field}'${didYouMean(key, Object.keys(NAMES))}`);
    }
    const option = NAMES[key];
    if (option !== undefined) {
      const flag = option === "readonly" || option === "required";
      if (value === undefined && !flag)
        throw syntaxError(`invalid field '${field}' must be a key=value pair`);
      mount.options[option] = value ?? "true";
    } else if (key === "type") mount.type = value && VARIABLE.test(value) ? value : parseType(value ?? "");
    else mount.options.readonly = String(!parseFlag(key, value ?? "true"));
  }
  const { from } = mount.options;
  if (from !== undefined && /\$./s.test(from)) {
    throw syntaxError("'from' doesn't support variable expansion, define alias stage instead");
  }
  // values with variables can only be checked during the build
  if (VARIABLE.test(mount.type)) return mount;
  checkOptions(parseType(mount.type), mount.options);
  if (!Object.values(mount.options).some((value) => VARIABLE.test(value)))
    resolveMount(mount, (word) => word);
  return mount;
}

function checkOptions(type: Type, options: RunMount["options"]): void {
  for (const name of Object.keys(options) as Option[])
    if (ONLY[name] !== undefined && !ONLY[name].includes(type)) throw syntaxError(misplaced(name, type));
}

/** Resolves a mount's options, using `expand` to substitute variables. */
export function resolveMount(
  { type: written, options }: RunMount,
  expand: (word: string) => string,
): MountOptions {
  const type = parseType(expand(written));
  checkOptions(type, options);
  const text = (name: Option) => expand(options[name] ?? "");
  const optional = <Result>(name: Option, parse: (value: string) => Result) =>
    options[name] === undefined ? undefined : parse(expand(options[name]));
  const id = (name: Option) => optional(name, (value) => parseInteger(name, value, /^\d+$/, 10));
  const mount: MountOptions = {
    type,
    target: text("target"),
    source: text("source"),
    from: options.from ?? "",
    id: text("id"),
    sharing: optional("sharing", parseSharing) ?? "",
    mode: optional("mode", (value) => parseInteger("mode", value, /^[0-7]+$/, 8)),
    uid: id("uid"),
    gid: id("gid"),
    size: optional("size", parseBytes) ?? 0,
    env: optional("env", (value) => value),
    required: optional("required", (value) => parseFlag("required", value)) ?? false,
    readOnly:
      optional("readonly", (value) => parseFlag("readonly", value)) ?? !["cache", "tmpfs"].includes(type),
  };
  if (type === "secret") {
    if (mount.source === "" && mount.target === "" && mount.id === "") {
      throw syntaxError("invalid secret mount. one of source, target required");
    }
    if (mount.source !== "" && mount.id !== "") throw syntaxError("both source and id can't be set");
  }
  return mount;
}

function parseType(value: string): Type {
  const type = value.toLowerCase();
  if (TYPES.includes(type)) return type as Type;
  throw syntaxError(`unsupported mount type ${quote(value)}${didYouMean(value, TYPES)}`);
}

function parseSharing(value: string): MountOptions["sharing"] {
  const sharing = value.toLowerCase();
  if (SHARING.includes(sharing)) return sharing as MountOptions["sharing"];
  throw syntaxError(`unsupported sharing value ${quote(value)}${didYouMean(value, SHARING)}`);
}

function parseFlag(name: string, value: string): boolean {
  const flag = parseBoolean(value);
  if (flag === undefined) throw syntaxError(`invalid value for ${name}: ${value}`);
  return flag;
}

function parseBytes(value: string): number {
  const size = sizeInBytes(value);
  if (size === undefined) throw syntaxError(`invalid value for size: ${value}`);
  return size;
}

function parseInteger(name: string, value: string, format: RegExp, base: number): number {
  const number = format.test(value) ? Number.parseInt(value, base) : Number.NaN;
  if (!(number < 2 ** 32)) throw syntaxError(`invalid value ${value} for ${name}`);
  return number;
}
