import { posix } from "node:path";
import { CreelError } from "../errors/error.ts";
import { trim } from "./space.ts";
import { textOf } from "./user-file.ts";

/**
 * Parses an ignore file into normalized, context-relative patterns, in order, with `!` before exceptions. `name` is used in
 * errors. A malformed line is rejected rather than skipped, because its files would end up in the image.
 */
export function parseIgnoreFile(data: Uint8Array | string, name = ".dockerignore"): string[] {
  const text = textOf(data, name, (all) => all.replace(/(?<![^\n])#[^\n]*/g, ""));
  const patterns: string[] = [];
  for (const [i, line] of text.split("\n").entries()) {
    if (line.startsWith("#")) continue;
    const pattern = trim(line);
    if (pattern === "") continue;
    const unparsable = (message: string) =>
      new CreelError("dockerfile_invalid", { message: `failed to parse ${name}: ${message}` });
    if (pattern.includes("\uFEFF"))
      throw unparsable(
        `line ${i + 1} has an invisible byte-order mark (U+FEFF), as when files are joined: retype the line`,
      );
    if (pattern === "!") throw unparsable(`illegal exclusion pattern: "!"`);
    const exception = pattern.startsWith("!");
    const clean = cleanPattern(exception ? trim(pattern.slice(1)) : pattern);
    if (toRegExp(clean) === undefined)
      throw unparsable(
        `syntax error in pattern "${pattern}" on line ${i + 1}: [ must begin a list such as [a-z]; write \\[ for the character`,
      );
    patterns.push(exception ? `!${clean}` : clean);
  }
  return patterns;
}

function cleanPattern(pattern: string): string {
  const clean = posix.normalize(pattern);
  return clean === "/" ? clean : clean.replace(/^\//, "").replace(/\/$/, "");
}

interface Rule {
  /** `!pattern`: files that are included although an earlier pattern excludes them. */
  exception: boolean;
  pattern: string;
  matches: RegExp;
}

/** The result for one path. */
export interface IgnoreResult {
  excluded: boolean;
  /** For each pattern, whether it matches the path or a directory above it. */
  matching: boolean[];
}

/** Decides which paths the patterns of an ignore file exclude. The last pattern that matches counts. */
export class IgnorePatterns {
  readonly #rules: Rule[];

  /** `patterns`: as {@link parseIgnoreFile} returns them. */
  constructor(patterns: string[]) {
    this.#rules = patterns.map((text) => {
      const exception = text.startsWith("!");
      const pattern = exception ? text.slice(1) : text;
      return { exception, pattern, matches: toRegExp(pattern) ?? /$^/ };
    });
  }

  /** Whether a path relative to the context is excluded. */
  excludes(path: string): boolean {
    const parts = path.split("/");
    let result: IgnoreResult | undefined;
    for (const i of parts.keys()) result = this.match(parts.slice(0, i + 1).join("/"), result);
    return result?.excluded ?? false;
  }

  /** Matches one path during a tree walk. `parent` is the result for its directory. */
  match(path: string, parent?: IgnoreResult): IgnoreResult {
    let excluded = false;
    const matching = this.#rules.map(({ exception, matches }, i) => {
      // a pattern that matches a directory also matches its contents
      const applies = parent?.matching[i] || (exception === excluded && matches.test(path));
      if (applies) excluded = !exception;
      return applies;
    });
    return { excluded, matching };
  }

  /** The `!` patterns that match the path itself, rather than a directory above it. */
  exceptionsFor(path: string): string[] {
    return this.#rules.flatMap(({ exception, pattern, matches }) =>
      exception && matches.test(path) ? pattern : [],
    );
  }

  /** Whether an excluded directory can contain files that are not excluded. */
  mayContainIncluded(directory: string): boolean {
    return this.#rules.some(({ exception, pattern }) => {
      if (!exception) return false;
      const literal = pattern.slice(0, Math.max(0, pattern.search(/[*?[\\]|$/)));
      const [inside, prefix] = [`${directory}/`, literal === pattern ? `${literal}/` : literal];
      return prefix.startsWith(inside) || (literal !== pattern && inside.startsWith(prefix));
    });
  }
}

/** `*` and `?` do not match a slash, `**` matches any number of directories. */
const TOKEN = /\*\*\/?$|\*\*\/?|\*|\?|\[\^?(?:CHAR(?:-CHAR)?)+\]|\\.|[^[\\]/.source.replaceAll(
  "CHAR",
  String.raw`(?:\\.|[^\]\\-])`,
);

/** Converts a pattern of Go's path.Match with `**`; undefined if its syntax is invalid. */
function toRegExp(pattern: string): RegExp | undefined {
  const tokens = pattern.match(new RegExp(TOKEN, "gsu")) ?? [];
  if (tokens.join("") !== pattern) return undefined;
  const source = tokens.map((token, i) => {
    if (token.startsWith("**")) return i === tokens.length - 1 ? ".*" : "(?:.*/)?";
    if (token === "*") return "[^/]*";
    if (token === "?") return "[^/]";
    if (token.length > 1 && token.startsWith("["))
      return token.replace(/\\(.)|(?<!^)\[/gsu, (each, char: string = "[") =>
        /[\\[\]^-]/.test(char) ? `\\${char}` : char === each ? each : char,
      );
    return token.replace(/^\\(?=.)/su, "").replace(/[\\^$.*+?()[\]{}|/]/, "\\$&");
  });
  try {
    return new RegExp(`^${source.join("")}$`, "su");
  } catch {
    // a reversed range, such as [z-a]
    return undefined;
  }
}
