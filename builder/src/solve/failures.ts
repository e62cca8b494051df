import { CreelError } from "@creel/shared";
import type { Dockerfile, LineRange } from "../parse/types.ts";
import type { BuildFailure } from "../types.ts";
import { isCanceled } from "./canceled.ts";

/** A `RUN` command that exited with a non-zero status. */
export class CommandFailedError extends CreelError implements BuildFailure {
  readonly exitCode: number;
  readonly command: string;

  constructor({ command, exitCode }: { command: string; exitCode: number }) {
    super("build_failed", {
      message: `process "${command}" did not complete successfully: exit code: ${exitCode}`,
    });
    this.exitCode = exitCode;
    this.command = command;
  }
}

/** The error for a `RUN` command in which a process was OOM-killed. */
export function outOfMemoryError(command: string, exitCode: number): BuildFailure {
  const message = `process "${command}" ran out of memory (exit code: ${exitCode}): run fewer jobs in parallel, add memory or swap, or build on another machine`;
  return Object.assign(new CreelError("build_failed", { message }), { exitCode: exitCode || 1 });
}

/** Attaches the Dockerfile's lines to an error, unless it already has some. */
export function addLines(error: unknown, { name, text }: Dockerfile, lines: LineRange): unknown {
  if (error instanceof CreelError && !isCanceled(error)) {
    const failure: BuildFailure = error;
    failure.dockerfile ??= { name, text };
    failure.lines ??= [lines];
  }
  return error;
}
