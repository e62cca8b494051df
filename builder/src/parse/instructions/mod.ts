import { trim } from "@creel/shared/text";
import { syntaxError } from "../error.ts";
import type { Statement } from "../text/statements.ts";
import { didYouMean } from "../text/suggest.ts";
import { parseStringArray, splitAtSpaces, splitInstruction } from "../text/words.ts";
import type { FromInstruction, Instruction } from "../types.ts";
import { parseAdd, parseCopy } from "./copy.ts";
import { readFlags } from "./flags.ts";
import { parseFrom } from "./from.ts";
import { parseHealthcheck } from "./healthcheck.ts";
import { parseArgs, parsePairs } from "./pairs.ts";
import { parseCommand, parseRun } from "./run.ts";

type Any = Instruction | FromInstruction;
type Name = Any["name"];
type Named<N extends Name, Each = Any> = Each extends { name: infer M }
  ? N extends M
    ? Each
    : never
  : never;
/** An instruction's fields, without those that all instructions share. */
type Arguments<N extends Name> = Omit<Named<N>, "name" | "original" | "lines" | "checks">;

const parsers: { [N in Name]: (statement: Statement, escapeToken: string) => Arguments<N> } = {
  ADD: parseAdd,
  ARG: withoutFlags(({ rest, comments }, escapeToken) => ({ args: parseArgs(rest, comments, escapeToken) })),
  CMD: withoutFlags((statement) => ({ command: parseCommand(statement) })),
  COPY: parseCopy,
  ENTRYPOINT: withoutFlags((statement) => ({ command: parseCommand(statement) })),
  ENV: withoutFlags(({ rest }, escapeToken) => ({ pairs: parsePairs(rest, "ENV", escapeToken) })),
  EXPOSE: withoutFlags(({ rest }) => ({ values: atLeastOne("EXPOSE", splitAtSpaces(rest)).sort() })),
  FROM: (statement) => {
    const { image, platform } = parseFrom(statement);
    return { image, platform };
  },
  HEALTHCHECK: (statement) => ({ healthcheck: parseHealthcheck(statement) }),
  LABEL: withoutFlags(({ rest }, escapeToken) => ({ pairs: parsePairs(rest, "LABEL", escapeToken) })),
  MAINTAINER: withoutFlags(parseText),
  ONBUILD: withoutFlags((statement, escapeToken) => ({ expression: parseTrigger(statement, escapeToken) })),
  RUN: parseRun,
  SHELL: withoutFlags(parseShell),
  STOPSIGNAL: withoutFlags(parseText),
  USER: withoutFlags(parseText),
  VOLUME: withoutFlags(parseVolume),
  WORKDIR: withoutFlags(parseText),
};

/** Whether this is the keyword of a Dockerfile instruction. */
export function isKeyword(keyword: string): boolean {
  return Object.hasOwn(parsers, keyword.toUpperCase());
}

/** Interprets an instruction's arguments. */
export function parseInstruction(statement: Statement, escapeToken: string): Any {
  const name = statement.keyword.toUpperCase();
  if (!isKeyword(name)) throw unknownInstruction(statement.keyword);
  return {
    name,
    original: trim(statement.text),
    lines: statement.lines,
    ...parsers[name as Name](statement, escapeToken),
  } as Any;
}

const MAX_SHOWN = 100;

function unknownInstruction(keyword: string): Error {
  const names = Object.keys(parsers);
  const suggestion = didYouMean(keyword.toUpperCase(), names).replace(/[A-Z]+/, (word) =>
    keyword === keyword.toUpperCase() ? word : word.toLowerCase(),
  );
  // finds a non-ASCII space or an invisible character
  const strange = /[^\x21-\x7E]/u.exec(keyword)?.[0].codePointAt(0);
  const code = strange?.toString(16).toUpperCase().padStart(4, "0");
  const reason = code === undefined ? "" : `: it contains the character U+${code}`;
  const shown = keyword.length > MAX_SHOWN ? `${keyword.slice(0, MAX_SHOWN)}…` : keyword;
  return syntaxError(`unknown instruction: ${shown}${suggestion}${reason}`);
}

function withoutFlags<Result>(parse: (statement: Statement, escapeToken: string) => Result) {
  return (statement: Statement, escapeToken: string): Result => {
    readFlags(statement.flags, {});
    return parse(statement, escapeToken);
  };
}

function atLeastOne(name: string, values: string[]): string[] {
  if (values.length === 0) throw syntaxError(`${name} requires at least one argument`);
  return values;
}

function parseText({ keyword, rest }: Statement): { value: string } {
  if (rest === "") throw syntaxError(`${keyword.toUpperCase()} requires exactly one argument`);
  return { value: rest };
}

function parseShell({ rest }: Statement): { shell: string[] } {
  const shell = rest === "" ? [] : parseStringArray(rest);
  if (shell === undefined) throw syntaxError("SHELL requires the arguments to be in JSON form");
  return { shell: atLeastOne("SHELL", shell) };
}

function parseVolume({ rest }: Statement): { values: string[] } {
  const values = atLeastOne("VOLUME", parseStringArray(rest) ?? splitAtSpaces(rest)).map(trim);
  if (values.includes("")) throw syntaxError("VOLUME specified can not be an empty string");
  return { values };
}

/** Checks the instruction after ONBUILD, and returns it as text with its here-documents. */
function parseTrigger(statement: Statement, escapeToken: string): string {
  const words = splitInstruction(statement.rest, escapeToken);
  const name = words.keyword.toUpperCase();
  if (name === "") throw syntaxError("ONBUILD requires at least one argument");
  if (name === "ONBUILD") throw syntaxError("Chaining ONBUILD via `ONBUILD ONBUILD` isn't allowed");
  if (name === "MAINTAINER" || name === "FROM") {
    throw syntaxError(`${name} isn't allowed as an ONBUILD trigger`);
  }
  parseInstruction({ ...statement, ...words, text: statement.rest }, escapeToken);
  const heredocs = statement.heredocs.map((heredoc) => `\n${heredoc.raw}${heredoc.name}`);
  return statement.text.replace(/^\s*ONBUILD\s*/i, "") + heredocs.join("");
}
