import { CreelError, isCreelError } from "@creel/shared/errors";
import type { DockerfileWarning, LineRange } from "./types.ts";

/** An error in a Dockerfile, with the text and the lines that clients show beside the message. */
export class DockerfileError extends CreelError {
  readonly dockerfile: { name: string; text: string };
  readonly lines: LineRange[];
  /** Build checks that the text before the error breaks. */
  readonly warnings: DockerfileWarning[];

  constructor(
    message: string,
    dockerfile: { name: string; text: string },
    lines: LineRange[],
    warnings: DockerfileWarning[] = [],
  ) {
    super("dockerfile_invalid", { message });
    this.dockerfile = { name: dockerfile.name, text: dockerfile.text };
    this.lines = lines;
    this.warnings = warnings;
  }
}

/** An error in a part of a Dockerfile. {@link locate} adds where it is. */
export function syntaxError(message: string): CreelError {
  return new CreelError("dockerfile_invalid", { message });
}

/** Adds the place to an error of {@link invalid}; returns any other error as it is. */
export function locate(
  error: unknown,
  dockerfile: { name: string; text: string },
  lines: LineRange[],
): unknown {
  if (!isCreelError(error, "dockerfile_invalid") || error instanceof DockerfileError) return error;
  return new DockerfileError(error.message, dockerfile, lines);
}
