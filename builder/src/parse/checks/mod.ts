import type { ArgInstruction, Stage } from "../types.ts";
import type { Checker } from "./checker.ts";
import { checkDefaults, checkFromVariables, globalVariables, tryExpand } from "./from.ts";
import { checkStage, keywordOf, type StageState } from "./stages.ts";

const RESERVED = ["context", "scratch"];

/** The checks that need the whole Dockerfile. */
export function checkDockerfile(
  stages: Stage[],
  globalArgs: ArgInstruction[],
  buildArgs: Record<string, string>,
  escapeToken: string,
  checker: Checker,
): void {
  checkStageNames(stages, checker);
  checkKeywords(stages, checker);
  checkDefaults(stages, globalArgs, escapeToken, checker);
  const globals = globalVariables(globalArgs, buildArgs, escapeToken);
  if (globals === undefined) return;
  const states = new Map<string, StageState>();
  for (const stage of stages) {
    checkFromVariables(stage, globalArgs, globals, escapeToken, checker);
    const image = tryExpand(stage.from.image, (name) => globals.get(name), escapeToken) ?? "";
    const state = checkStage(stage, states.get(image), {
      globals,
      buildArgs,
      escapeToken,
      checker,
    });
    if (stage.name !== "") states.set(stage.name, state);
  }
}

function checkStageNames(stages: Stage[], checker: Checker): void {
  const names = new Set<string>();
  for (const { name, from } of stages) {
    if (name === "") continue;
    if (RESERVED.includes(name)) checker.report("ReservedStageName", [name], from);
    if (names.has(name)) checker.report("DuplicateStageName", [name], from);
    names.add(name);
  }
}

function checkKeywords(stages: Stage[], checker: Checker): void {
  const instructions = stages
    .flatMap(({ from, instructions }) => [from, ...instructions])
    .map((instruction) => ({ instruction, keyword: keywordOf(instruction) }));
  let lower = 0;
  let upper = 0;
  for (const { keyword } of instructions) {
    if (keyword === keyword.toLowerCase()) lower++;
    else if (keyword === keyword.toUpperCase()) upper++;
  }
  for (const { instruction, keyword } of instructions) {
    const expected = lower > upper ? keyword.toLowerCase() : keyword.toUpperCase();
    if (keyword === expected) continue;
    const casing = lower > upper ? "lowercase" : "uppercase";
    checker.report("ConsistentInstructionCasing", [keyword, casing], instruction);
  }
}
