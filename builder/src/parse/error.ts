import { CreelError, isCreelError } from "@creel/shared/errors";
import type { DockerfileWarning, LineRange } from "./types.ts";

/** An error in a Dockerfile, with the text and the lines that clients show beside the message. */
export class DockerfileError extends CreelError {
  readonly dockerfile: { name: string; text: string };
  readonly lines: LineRange[];
  /** Build check warnings for the text before the error. */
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

/** A Dockerfile error without a location, which {@link locate} adds. */
export function syntaxError(message: string): CreelError {
  return new CreelError("dockerfile_invalid", { message });
}

/** Adds the location to a {@link syntaxError}; returns any other error unchanged. */
export function locate(
  error: unknown,
  dockerfile: { name: string; text: string },
  lines: LineRange[],
): unknown {
  if (!isCreelError(error, "dockerfile_invalid") || error instanceof DockerfileError) return error;
  return new DockerfileError(error.message, dockerfile, lines);
}
