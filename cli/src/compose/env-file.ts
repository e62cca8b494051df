import { type WithoutComments, withoutCommentLines } from "@creel/shared/text";
import type { Problems } from "./problems.ts";
import { expand, type Lookup, unsetText } from "./variables.ts";

const ESCAPES: Record<string, string> = {
  a: "\x07",
  b: "\b",
  f: "\f",
  n: "\n",
  r: "\r",
  t: "\t",
  v: "\v",
  '"': '"',
  "\\": "\\",
  // expanded to a plain $ afterwards
  $: "$$",
};

const QUOTED = { "'": /'((?:[^'\\]|\\[\s\S])*)'/y, '"': /"((?:[^"\\]|\\[\s\S])*)"/y };
const QUOTED_ENTRY = `^[^=:#\\n]*[=:][ \\t]*(?:${QUOTED["'"].source}|${QUOTED['"'].source})`;
const QUOTED_ENTRY_OR_COMMENT = new RegExp(`(${QUOTED_ENTRY})(?:#[^\\n]*)?|(?:^|[ \\t])#[^\\n]*`, "gm");

/** Removes the comments of an env file; `format` is that of `env_file`. */
export function withoutEnvComments(format?: string): WithoutComments {
  return format === "raw" ? withoutCommentLines : (text) => text.replace(QUOTED_ENTRY_OR_COMMENT, "$1");
}

/**
 * Parses an env file as docker compose does: entries of the form `NAME=value` or `NAME: value`, blank lines and `#`
 * comments. A quoted value may have several lines. Variables are expanded, except in single quotes, from `lookup` and
 * earlier entries. A name alone has no value.
 */
export function parseEnvFile(
  file: string,
  text: string,
  lookup: Lookup,
  problems: Problems,
): Map<string, string | null> {
  const found = new Map<string, string | null>();
  const known: Lookup = (name) => lookup(name) ?? found.get(name) ?? undefined;
  const source = text.replaceAll("\r\n", "\n");
  const entry = /[ \t]*(?:export[ \t]+)?([^=:\n]*)([=:]?)[ \t]*/y;
  for (let at = 0, line = 1; at < source.length; ) {
    const end = lineEnd(source, at);
    const content = source.slice(at, end).trim();
    const position = { file, line, column: 1 };
    let next = end + 1;
    if (content !== "" && !content.startsWith("#")) {
      entry.lastIndex = at;
      const [, written = "", separator] = entry.exec(source)!;
      const name = written.trim();
      if (!/^[^\s"']+$/.test(name)) {
        problems.add(
          position,
          "",
          `"${content}" is not NAME=value`,
          "a name cannot contain spaces or quotes",
        );
      } else if (separator === "") found.set(name, null);
      else {
        const value = readValue(source, entry.lastIndex, (text) =>
          expand(text, known, (unset) => {
            const hint = "For a literal $, put the value in single quotes.";
            problems.warnings.add(`${file}:${position.line}: ${name}: ${unsetText(unset)} ${hint}`);
          }),
        );
        if ("why" in value) {
          if (value.required !== undefined) problems.missing.add(value.required);
          problems.add(position, name, value.why);
        } else {
          found.set(name, value.text);
          next = value.end + 1;
        }
      }
    }
    line += source.slice(at, next).split("\n").length - 1;
    at = next;
  }
  return found;
}

/** A value, and the end of its last line. */
type Value = { text: string; end: number } | { why: string; required?: string | undefined };

type Expand = (text: string) => ReturnType<typeof expand>;

function readValue(source: string, start: number, expanded: Expand): Value {
  const quote = source[start];
  if (quote !== "'" && quote !== '"') {
    const end = lineEnd(source, start);
    // An inline comment must follow whitespace, which may be the character before the value.
    const text = source
      .slice(start - 1, end)
      .replace(/\s#.*$/s, "")
      .slice(1)
      .trimEnd();
    return asValue(expanded(text), end);
  }
  const quoted = QUOTED[quote];
  quoted.lastIndex = start;
  const content = quoted.exec(source)?.[1];
  if (content === undefined) return { why: `a ${quote} is not closed` };
  const end = lineEnd(source, quoted.lastIndex);
  const after = source.slice(quoted.lastIndex, end).trim();
  if (after !== "" && !after.startsWith("#")) return { why: `"${after}" follows the closing ${quote}` };
  if (quote === "'") return { text: content.replaceAll("\\'", "'"), end };
  const unescaped = content.replace(/\\(0[0-7]{1,3}|[\s\S])/g, (whole, sign: string) =>
    sign.length > 1 ? String.fromCharCode(Number.parseInt(sign, 8)) : (ESCAPES[sign] ?? whole),
  );
  return asValue(expanded(unescaped), end);
}

function asValue(value: ReturnType<Expand>, end: number): Value {
  if (typeof value === "string") return { text: value, end };
  return {
    required: value.required,
    why:
      value.required === undefined
        ? `invalid value${value.why}`
        : `${value.required} has no value${value.why}`,
  };
}

function lineEnd(source: string, from: number): number {
  const end = source.indexOf("\n", from);
  return end < 0 ? source.length : end;
}
