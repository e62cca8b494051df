import { type Command, CommanderError } from "commander";
import { normalize } from "./conventions/leading-options.ts";
import { exitStatus } from "./exit-status.ts";
import { makeProgram } from "./program.ts";

interface Failure {
  error: unknown;
  /** Commander's message, which is held back until it is clear that the line is not retried. */
  usage: string;
  program: Command;
  globals: string[];
  words: string[];
}

/**
 * Runs a command line, retrying it as `creel compose …` where that applies. On failure, prints the error and returns the exit
 * code.
 */
export async function runCommandLine(args: string[]): Promise<number | undefined> {
  const failure = await attempt(args);
  if (!failure) return undefined;
  const { program, error, globals, words } = failure;
  if (error instanceof CommanderError && error.exitCode === 0) return report(failure);
  const { composeFallback } = await import("./conventions/compose-fallback.ts");
  const { retry, hint } = await composeFallback(program, words[0] ?? "", error);
  if (retry) {
    const second = await attempt([...globals, "compose", ...words]);
    if (!second) return undefined;
    // if neither grammar fits, the first error is the one about what the user typed
    if (!hint || !(second.error instanceof CommanderError)) return report(second);
  }
  const status = report(failure);
  if (hint) process.stderr.write(`${hint}\n`);
  return status;
}

async function attempt(args: string[]): Promise<Failure | undefined> {
  let usage = "";
  let line: Pick<Failure, "globals" | "words"> = { globals: [], words: [] };
  const program = makeProgram({ writeErr: (text) => (usage += text) });
  try {
    line = await normalize(program, args);
    await program.parseAsync([...line.globals, ...line.words], { from: "user" });
    return undefined;
  } catch (error) {
    return { error, usage, program, ...line };
  }
}

function report({ usage, error }: Failure): number {
  process.stderr.write(usage);
  return exitStatus(error);
}
