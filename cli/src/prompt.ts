import { createInterface } from "node:readline/promises";
import { Writable } from "node:stream";
import { invalid } from "@creel/shared/errors";

/** Reads an answer from the terminal; `isSecret`: without echo. */
export async function prompt(question: string, isSecret = false): Promise<string> {
  const discard = new Writable({ write: (_chunk, _encoding, done) => done() });
  const output = isSecret ? discard : process.stderr;
  const terminal = createInterface({ input: process.stdin, output, terminal: true });
  // Show the question only after echo is off.
  if (isSecret) process.stderr.write(question);
  const interrupted = new AbortController();
  terminal.once("SIGINT", () => interrupted.abort());
  try {
    return await terminal.question(isSecret ? "" : question, { signal: interrupted.signal });
  } finally {
    terminal.close();
    if (isSecret || interrupted.signal.aborted) process.stderr.write("\n");
  }
}

/** Asks for confirmation; throws if standard input is not a terminal. */
export async function confirm(warning: string, option = "--force"): Promise<boolean> {
  if (!process.stdin.isTTY)
    throw invalid(`${warning} Cannot ask for confirmation without a terminal: use ${option}`);
  const terminal = createInterface({ input: process.stdin, output: process.stderr });
  try {
    return /^y(es)?$/i.test((await terminal.question(`${warning} Continue? [y/N] `)).trim());
  } finally {
    terminal.close();
  }
}
