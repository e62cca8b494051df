import { createInterface } from "node:readline/promises";
import { Writable } from "node:stream";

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
