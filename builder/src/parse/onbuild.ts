import { syntaxError } from "./error.ts";
import { parseInstruction } from "./instructions/mod.ts";
import { Lines } from "./text/lines.ts";
import { StatementReader } from "./text/statements.ts";
import type { Instruction, LineRange } from "./types.ts";

const ESCAPE = "\\";

/**
 * Reads an `ONBUILD` trigger of a base image. `lines` are those of the `FROM` that runs it. Throws a CreelError
 * `dockerfile_invalid`, to which `locate` adds the lines.
 */
export function parseOnbuild(expression: string, lines: LineRange): Instruction {
  const reader = new StatementReader(new Lines(expression), ESCAPE);
  const statement = reader.next();
  if (statement === undefined || reader.next() !== undefined) {
    throw syntaxError("onbuild trigger should be a single expression");
  }
  const instruction = parseInstruction({ ...statement, lines }, ESCAPE);
  if (instruction.name === "FROM") throw syntaxError("FROM isn't allowed as an ONBUILD trigger");
  return instruction;
}
