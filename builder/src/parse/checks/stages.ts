import { isOldForm } from "../instructions/pairs.ts";
import { splitInstruction } from "../text/words.ts";
import type { Instruction, Stage } from "../types.ts";
import { expandWords, recordUse } from "../variables.ts";
import type { Checker } from "./checker.ts";
import { tryExpand } from "./from.ts";

const SECRET = /(?:_|^)(?:apikey|auth|credentials?|key|password|pword|passwd|psw|secret|token)(?:_|$)/i;
const NO_SECRET = /(?:_|^)(?:public|file|version)(?:_|$)/i;
const PROTOCOLS = ["tcp", "udp", "sctp"];

/** The state that derived stages inherit from a stage. */
export interface StageState {
  /** The variables that the Dockerfile defines; the base image may have others. */
  variables: Map<string, string>;
  hasShell: boolean;
  hasWorkdir: boolean;
}

/** The context in which stages are checked. */
interface Environment {
  globals: Map<string, string>;
  buildArgs: Record<string, string>;
  escapeToken: string;
  checker: Checker;
}

/** The instruction's keyword, as written. */
export function keywordOf(instruction: { original: string }): string {
  return instruction.original.split(/[\t\v\f\r ]/, 1)[0]!;
}

/** Checks a stage's instructions. `base` is the state of its parent stage, if it has one. */
export function checkStage(stage: Stage, base: StageState | undefined, environment: Environment): StageState {
  const state: StageState = {
    hasShell: base?.hasShell ?? false,
    hasWorkdir: base?.hasWorkdir ?? false,
    variables: new Map(base?.variables),
  };
  const last = new Map<string, Instruction>();
  for (const instruction of stage.instructions) {
    checkOnce(stage, instruction, last, environment.checker);
    checkOne(stage, instruction, state, environment);
  }
  return state;
}

function checkOnce(
  stage: Stage,
  instruction: Instruction,
  last: Map<string, Instruction>,
  checker: Checker,
): void {
  const { name, checks } = instruction;
  if (name !== "CMD" && name !== "ENTRYPOINT" && name !== "HEALTHCHECK") return;
  const before = last.get(name);
  if (before !== undefined) {
    // the earlier instruction has no effect
    const location = { lines: before.lines, ...(checks && { checks }) };
    checker.report("MultipleInstructionsDisallowed", [keywordOf(instruction)], location, stage.index);
  }
  last.set(name, instruction);
}

function checkOne(
  stage: Stage,
  instruction: Instruction,
  state: StageState,
  { globals, buildArgs, escapeToken, checker }: Environment,
): void {
  const variables = (name: string) => state.variables.get(name);
  const checkSecret = (key: string) => {
    if (!SECRET.test(key) || NO_SECRET.test(key)) return;
    checker.report("SecretsUsedInArgOrEnv", [instruction.name, key], instruction, stage.index);
  };
  switch (instruction.name) {
    case "ENV":
    case "LABEL": {
      const { rest } = splitInstruction(instruction.original, escapeToken);
      if (isOldForm(rest, escapeToken)) {
        checker.report("LegacyKeyValueFormat", [keywordOf(instruction)], instruction, stage.index);
      }
      if (instruction.name === "LABEL") break;
      const values = instruction.pairs.map(({ key, value }) => ({
        key: tryExpand(key, variables, escapeToken) ?? key,
        value: tryExpand(value, variables, escapeToken),
      }));
      for (const { key, value } of values) {
        checkSecret(key);
        if (value !== undefined) state.variables.set(key, value);
      }
      break;
    }
    case "ARG":
      for (const { key, value } of instruction.args) {
        checkSecret(key);
        const given = Object.hasOwn(buildArgs, key)
          ? buildArgs[key]
          : value === undefined
            ? globals.get(key)
            : tryExpand(value, variables, escapeToken);
        if (given !== undefined) state.variables.set(key, given);
      }
      break;
    case "CMD":
    case "ENTRYPOINT":
      if (instruction.command.shell && !state.hasShell) {
        checker.report("JSONArgsRecommended", [keywordOf(instruction)], instruction, stage.index);
      }
      break;
    case "SHELL":
      state.hasShell = true;
      break;
    case "WORKDIR": {
      const use = recordUse(variables);
      const path = tryExpand(instruction.value, use.variables, escapeToken);
      // a variable of the base image may begin with a slash
      if (!state.hasWorkdir && path !== undefined && !path.startsWith("/") && use.undefined.size === 0) {
        checker.report("WorkdirRelativePath", [path], instruction, stage.index);
      }
      state.hasWorkdir = true;
      break;
    }
    case "EXPOSE":
      for (const port of instruction.values.flatMap((value) =>
        tryExpandWords(value, variables, escapeToken),
      )) {
        const [, protocol = ""] = /[^/:]\/(.*)$/s.exec(port) ?? [];
        if (PROTOCOLS.includes(protocol.toLowerCase()) && protocol !== protocol.toLowerCase()) {
          checker.report("ExposeProtoCasing", [port], instruction, stage.index);
        }
        if (/.:[^:]/s.test(port)) checker.report("ExposeInvalidFormat", [port], instruction, stage.index);
      }
      break;
    default:
  }
}

function tryExpandWords(
  word: string,
  variables: (name: string) => string | undefined,
  escapeToken: string,
): string[] {
  try {
    return expandWords(word, variables, escapeToken);
  } catch {
    // the build itself reports a word that cannot be expanded
    return [];
  }
}
