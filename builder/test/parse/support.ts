import { parseDockerfile } from "../../src/parse/dockerfile.ts";
import type { DockerfileError } from "../../src/parse/error.ts";
import type { Instruction } from "../../src/parse/types.ts";

/** The instructions of a stage with these lines. */
export function instructionsOf(...lines: string[]): Instruction[] {
  return parseDockerfile(["FROM scratch", ...lines].join("\n"), "Dockerfile").stages[0]!.instructions;
}

/** The only instruction of a stage, without what all instructions have. */
export function argumentsOf(...lines: string[]): Record<string, unknown> {
  const [instruction, ...more] = instructionsOf(...lines);
  if (more.length > 0) throw new Error(`more than one instruction: ${JSON.stringify(more)}`);
  const { name, original, lines: range, ...rest } = instruction!;
  return rest;
}

/** The error that a Dockerfile causes. */
export function errorOf(text: string | Uint8Array, buildArgs?: Record<string, string>): DockerfileError {
  try {
    parseDockerfile(text, "Dockerfile", buildArgs);
  } catch (error) {
    return error as DockerfileError;
  }
  throw new Error(`no error for ${JSON.stringify(text.slice(0, 200))}`);
}

/** The warnings of a Dockerfile: `line rule: message`. */
export function warningsOf(text: string, buildArgs?: Record<string, string>): string[] {
  return parseDockerfile(text, "Dockerfile", buildArgs).warnings.map(
    ({ lines, rule, message }) => `${lines[0]!.start} ${rule}: ${message}`,
  );
}
