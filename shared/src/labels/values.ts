// The types of label values.
import { posix } from "node:path";
import { messageOf } from "../errors/error.ts";
import { checkCronSchedule } from "../time/cron.ts";
import { durationInMillis } from "../time/duration.ts";

/** A parser for label values, with its error text. */
export interface ValueType<T> {
  /** Completes "LABEL must be …". */
  expected: string;
  /** Undefined if the text is invalid. */
  parse(text: string): T | undefined;
  /** Valid words, to suggest for a misspelt one. */
  choices?: readonly string[] | undefined;
  /** A more specific error message for an invalid value. */
  explain?(label: string, text: string): string | undefined;
}

/** The kinds of objects that have labels. */
export type LabelledKind =
  | "service"
  | "volume"
  | "network"
  | "secret"
  | "config"
  | "node"
  | "cluster"
  | "container";

/** A row of the label table. Its texts are Markdown, with links relative to docs/reference. */
export interface Label<T = unknown> {
  value: ValueType<T>;
  meaning: string;
  default?: string;
  /** The kinds of objects that the label applies to; services by default. */
  on?: readonly LabelledKind[];
  /** Requires an admin, because the label affects other objects. */
  adminOnly?: true;
  /** The value may contain passwords, so only the stack's users can see it. */
  sensitive?: true;
  /** Read only from service labels, not from container labels. */
  serviceLevel?: true;
}

/** Rows by label name. */
export type LabelTable = Readonly<Record<string, Label>>;

/** The type of a row's parsed value. */
export type ValueOf<L extends Label> = NonNullable<ReturnType<L["value"]["parse"]>>;

const MAX_NAMES = 100;

/** Any text. */
export const text: ValueType<string> = { expected: "a text", parse: (given) => given };

/** One of a fixed set of keywords. */
export function oneOf<const T extends string>(...choices: T[]): ValueType<T> {
  return {
    expected: choices.join(" or "),
    choices,
    parse: (given) => choices.find((each) => each === given),
  };
}

/** `true` or `false` */
export const boolean: ValueType<boolean> = {
  ...oneOf("true", "false"),
  parse: (given) => (given === "true" || given === "false" ? given === "true" : undefined),
};

/** A text that matches the pattern. */
export function matching(pattern: RegExp, expected: string): ValueType<string> {
  return { expected, parse: (given) => (pattern.test(given) ? given : undefined) };
}

/** A keyword such as `off`, or a value of another type. */
export function keywordOr<const K extends string, T>(keyword: K, other: ValueType<T>): ValueType<K | T> {
  return {
    expected: `${keyword}, or ${other.expected}`,
    choices: [keyword],
    parse: (given) => (given === keyword ? keyword : other.parse(given)),
  };
}

/** A duration, parsed to milliseconds. `min` and `max` are duration strings. */
export function duration(o: {
  example: string;
  min?: string;
  max?: string;
  noun?: string;
}): ValueType<number> {
  const range = o.max ? ` from ${o.min} to ${o.max}` : o.min ? ` of at least ${o.min}` : "";
  const min = (o.min && durationInMillis(o.min)) || 0;
  const max = (o.max && durationInMillis(o.max)) || Infinity;
  return {
    expected: `${o.noun ?? "a duration"}${range}, such as ${o.example}`,
    parse(given) {
      const ms = durationInMillis(given);
      return ms !== undefined && ms >= min && ms <= max ? ms : undefined;
    },
  };
}

/** A whole number within limits. */
export function integer(min: number, max: number): ValueType<number> {
  return {
    expected: `a whole number from ${min} to ${max}`,
    parse: (given) =>
      /^\d+$/.test(given) && Number(given) >= min && Number(given) <= max ? Number(given) : undefined,
  };
}

/** A decimal number above 0. */
export const positive: ValueType<number> = {
  expected: "a number above 0, such as 20",
  parse: (given) => (/^\d{1,15}(\.\d{1,6})?$/.test(given) && Number(given) > 0 ? Number(given) : undefined),
};

/** `70%` is 0.7. */
export const percentage: ValueType<number> = {
  expected: "a percentage of at least 1%, such as 70%",
  parse(given) {
    const percent = given.endsWith("%") ? positive.parse(given.slice(0, -1)) : undefined;
    return percent !== undefined && percent >= 1 ? percent / 100 : undefined;
  },
};

const split = (given: string): string[] => given.split(",").map((item) => item.trim());

/** A comma-separated list of strings. */
export const list: ValueType<string[]> = { expected: "a list", parse: split };

/** Some of a fixed set of keywords, separated by commas. */
export function someOf<const T extends string>(choices: readonly T[], expected: string): ValueType<T[]> {
  const isChoice = (word: string): word is T => choices.some((each) => each === word);
  return {
    expected,
    choices,
    parse(given) {
      const words = split(given);
      return words.every(isChoice) ? words : undefined;
    },
  };
}

/** Names of services, separated by commas. */
export const serviceNames: ValueType<string[]> = {
  expected: `the names of up to ${MAX_NAMES} services, such as web,admin`,
  parse(given) {
    const names = split(given);
    return names.length <= MAX_NAMES && names.every((name) => /^\w[\w.-]{0,62}$/.test(name))
      ? names
      : undefined;
  },
};

/** Absolute paths, separated by commas. */
export const containerPaths: ValueType<string[]> = {
  expected: "paths in the container, such as /cache,/tmp",
  parse(given) {
    const paths = split(given);
    return paths.every((path) => path.startsWith("/")) ? paths.map((path) => posix.resolve(path)) : undefined;
  },
};

/** A port and an optional path, such as `:9090/metrics`. */
export const portAndPath: ValueType<{ port: number; path: string }> = {
  expected: "a port of the tasks and a path, such as :9090/metrics",
  parse(given) {
    const [, digits = "0", path = "/"] = /^:?(\d{1,5})(\/[!-~]{0,255})?$/.exec(given) ?? [];
    const port = Number(digits);
    return port >= 1 && port <= 65_535 ? { port, path } : undefined;
  },
};

/** A shell command, or a JSON list as in a Dockerfile. */
export const command: ValueType<string[]> = {
  expected: "a command",
  parse: (given) => (given.trim() === "" ? undefined : (jsonWords(given) ?? ["/bin/sh", "-c", given])),
};

function jsonWords(given: string): string[] | undefined {
  try {
    const words: unknown = JSON.parse(given);
    const isWords =
      Array.isArray(words) && words.length > 0 && words.every((word) => typeof word === "string");
    return isWords ? words : undefined;
  } catch {
    // not JSON, so a shell command such as `[ -e /primary ]`
    return undefined;
  }
}

/** A cron expression. */
export const cron: ValueType<string> = {
  expected: "a cron expression",
  parse: (pattern) => (cronError("", pattern) ? undefined : pattern),
  explain: cronError,
};

/** The name of a time zone. */
export const timeZone: ValueType<string> = {
  expected: "a time zone",
  parse: (zone) => (cronError("", "* * * * *", zone) ? undefined : zone),
  explain: (label, zone) =>
    `${label}: unknown time zone "${zone.slice(0, 60)}": use a name such as Europe/Berlin`,
};

function cronError(label: string, pattern: string, zone = "UTC"): string | undefined {
  try {
    checkCronSchedule(label, { pattern, timeZone: zone }, 0);
    return undefined;
  } catch (error) {
    return messageOf(error);
  }
}
