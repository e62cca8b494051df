let enabled = false;

export function enableDebugging(): void {
  enabled = true;
}

/** Prints a line on standard error, with `--debug`. */
export function debug(line: string): void {
  if (enabled) process.stderr.write(`debug: ${line}\n`);
}
