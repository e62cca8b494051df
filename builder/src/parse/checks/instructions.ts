import { parseFrom } from "../instructions/from.ts";
import type { Statement } from "../text/statements.ts";
import { splitAtSpaces } from "../text/words.ts";
import type { FromInstruction, Instruction } from "../types.ts";
import type { Checker } from "./checker.ts";

/** Runs the checks that apply to a single instruction. */
export function checkInstruction(
  statement: Statement,
  instruction: Instruction | FromInstruction,
  checker: Checker,
): void {
  if (statement.emptyContinuation) {
    const { end } = instruction.lines;
    checker.report("NoEmptyContinuation", [], { lines: { start: end, end } });
  }
  if (instruction.name === "MAINTAINER") checker.report("MaintainerDeprecated", [], instruction);
  if (instruction.name === "ARG") {
    checkDescription(
      statement,
      instruction,
      instruction.args.map(({ key }) => key),
      checker,
    );
  }
  if (instruction.name === "FROM") checkFrom(statement, instruction, checker);
}

function checkFrom(statement: Statement, from: FromInstruction, checker: Checker): void {
  const { stage } = parseFrom(statement);
  if (stage === "") return;
  if (stage !== stage.toLowerCase()) checker.report("StageNameCasing", [stage], from);
  const { keyword } = statement;
  const as = splitAtSpaces(statement.rest)[1]!;
  const lower = keyword === keyword.toLowerCase();
  // a separate rule covers mixed-case keywords
  if ((lower || keyword === keyword.toUpperCase()) && as !== (lower ? as.toLowerCase() : as.toUpperCase())) {
    checker.report("FromAsCasing", [keyword, as], from);
  }
  checkDescription(statement, from, [stage.toLowerCase()], checker);
}

function checkDescription(
  { comments }: Statement,
  instruction: Instruction | FromInstruction,
  names: string[],
  checker: Checker,
): void {
  const word = comments.at(-1)?.split(" ", 1)[0];
  if (word === undefined || names.includes(word)) return;
  const example = names.length > 1 ? "<arg_key>" : names[0]!;
  checker.report("InvalidDefinitionDescription", [instruction.name, example], instruction);
}
