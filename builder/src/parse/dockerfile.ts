import { isCreelError } from "@creel/shared/errors";
import { decodeText, readText } from "@creel/shared/text";
import { Checker } from "./checks/checker.ts";
import { checkInstruction } from "./checks/instructions.ts";
import { checkDockerfile } from "./checks/mod.ts";
import { checkOptionsOf, parseCheckOptions } from "./checks/options.ts";
import { DockerfileError, syntaxError } from "./error.ts";
import { parseFrom } from "./instructions/from.ts";
import { parseInstruction } from "./instructions/mod.ts";
import { describe } from "./instructions/pairs.ts";
import { readDirectives } from "./text/directives.ts";
import { checkFrontend } from "./text/frontend.ts";
import { Lines } from "./text/lines.ts";
import { rejectInvalidBytes, type Statement, StatementReader } from "./text/statements.ts";
import type { ArgInstruction, Dockerfile, LineRange, Stage } from "./types.ts";

/** The maximum size that BuildKit's clients can send. */
const MAX_BYTES = 16 * 1024 ** 2;
/**
 * An image has at most a few hundred layers. The limit prevents a generated file from stalling the daemon.
 */
const MAX_INSTRUCTIONS = 10_000;

/**
 * Parses a Dockerfile; `name` appears in errors. Among the `buildArgs`, BUILDKIT_SYNTAX and
 * BUILDKIT_DOCKERFILE_CHECK override the directives, and the others are used by build checks. Throws a {@link
 * DockerfileError}.
 */
export function parseDockerfile(
  data: Uint8Array | string,
  name: string,
  buildArgs: Record<string, string> = {},
): Dockerfile {
  if (data.length > MAX_BYTES) {
    throw new DockerfileError(
      `Dockerfile exceeds maximum allowed size of ${MAX_BYTES} bytes`,
      { name, text: "" },
      [],
    );
  }
  // Only the parser can tell a comment from a line of a here-document, so each statement is checked for invalid bytes below.
  const found = readText(data, () => "");
  if ("problem" in found) {
    const { line, message } = found.problem;
    throw new DockerfileError(
      `dockerfile parse error on line ${line}: ${message}`,
      { name, text: decodeText(data) },
      [{ start: line, end: line }],
    );
  }
  const { text, hasInvalidBytes } = found;
  if (text === "") throw new DockerfileError("the Dockerfile cannot be empty", { name, text }, []);

  const lines = new Lines(text);
  let checker = new Checker({ skip: [], experimental: [], error: false });
  /** Adds the source lines and the warnings so far to an error, for clients to display. */
  const located = <Result>(where: () => LineRange, action: () => Result): Result => {
    try {
      return action();
    } catch (error) {
      if (!isCreelError(error, "dockerfile_invalid")) throw error;
      const range = where();
      const message = `dockerfile parse error on line ${range.start}: ${error.message}`;
      throw new DockerfileError(message, { name, text }, [range], checker.warnings);
    }
  };

  const directives = located(
    () => ({ start: lines.number, end: lines.number }),
    () => readDirectives(lines),
  );
  const lineOf = (directive: keyof typeof directives) => () => {
    const line = directives[directive]?.line ?? 1;
    return { start: line, end: line };
  };
  located(lineOf("syntax"), () => {
    const image = buildArgs.BUILDKIT_SYNTAX?.trim().split(" ", 1)[0] || directives.syntax?.value;
    if (image !== undefined) checkFrontend(image);
  });
  checker = located(
    lineOf("check"),
    () =>
      new Checker(parseCheckOptions(buildArgs.BUILDKIT_DOCKERFILE_CHECK ?? directives.check?.value ?? "")),
  );

  const escapeToken = directives.escape?.value ?? "\\";
  const reader = new StatementReader(lines, escapeToken);
  const globalArgs: ArgInstruction[] = [];
  const stages: Stage[] = [];
  let count = 0;
  const read = () => {
    const statement = reader.next();
    if (statement === undefined) return false;
    if (++count > MAX_INSTRUCTIONS) throw syntaxError(`more than ${MAX_INSTRUCTIONS} instructions`);
    if (hasInvalidBytes) rejectInvalidBytes(statement);
    addInstruction(statement, escapeToken, globalArgs, stages, checker);
    return true;
  };
  while (located(() => reader.lines, read));
  if (stages.length === 0) {
    const message =
      globalArgs.length === 0 ? "file with no instructions" : "dockerfile contains no stages to build";
    throw new DockerfileError(message, { name, text }, [], checker.warnings);
  }
  checkDockerfile(stages, globalArgs, buildArgs, escapeToken, checker);
  return { name, text, directives, globalArgs, stages, warnings: checker.warnings, checks: checker.options };
}

function addInstruction(
  statement: Statement,
  escapeToken: string,
  globalArgs: ArgInstruction[],
  stages: Stage[],
  checker: Checker,
): void {
  const instruction = parseInstruction(statement, escapeToken);
  const checks = checkOptionsOf(statement.comments);
  if (checks !== undefined) instruction.checks = checks;
  checkInstruction(statement, instruction, checker);
  const stage = stages.at(-1);
  if (instruction.name === "FROM") {
    const name = parseFrom(statement).stage.toLowerCase();
    const description = name === "" ? undefined : describe(statement.comments, name);
    stages.push({
      index: stages.length,
      name,
      from: instruction,
      instructions: [],
      ...(description !== undefined && { description }),
    });
  } else if (stage !== undefined) stage.instructions.push(instruction);
  else if (instruction.name === "ARG") globalArgs.push(instruction);
  else throw syntaxError(`no build stage in current context: ${instruction.name} must come after FROM`);
}
