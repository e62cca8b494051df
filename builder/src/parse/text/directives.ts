import { trim } from "@creel/shared/text";
import { syntaxError } from "../error.ts";
import type { Dockerfile } from "../types.ts";
import type { Lines } from "./lines.ts";

type Directives = Dockerfile["directives"];
type Name = keyof Directives;

const NAMES: string[] = ["syntax", "escape", "check"] satisfies Name[];

/** Reads the parser directives (`# syntax=…`) at the beginning of a Dockerfile, and a `#!` line before them. */
export function readDirectives(lines: Lines): Directives {
  const directives: Directives = {};
  if (lines.peek()?.startsWith("#!")) lines.next();
  for (;;) {
    const match = /^#\s*([a-zA-Z][a-zA-Z0-9]*)\s*=(.+)$/.exec(trim(lines.peek() ?? ""));
    const name = (match?.[1] ?? "").toLowerCase() as Name;
    const value = trim(match?.[2] ?? "");
    if (!NAMES.includes(name) || value === "") return directives;
    lines.next();
    if (directives[name] !== undefined) throw syntaxError(`only one ${name} parser directive can be used`);
    if (name === "escape" && value !== "\\" && value !== "`") {
      throw syntaxError(`invalid escape token '${value}' does not match \` or \\`);
    }
    // text after the first space is a comment
    directives[name] = { value: value.split(" ", 1)[0], line: lines.number };
  }
}
