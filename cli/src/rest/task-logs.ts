import { Writable } from "node:stream";
import { stripVTControlCharacters } from "node:util";
import { demultiplex } from "@creel/shared/client/frames";
import type { Client } from "./client.ts";

const LINES = 20;
const TIMEOUT_MS = 10_000;

/** The last lines of a task's log under a heading; empty if there are none or its node does not respond. */
export async function lastLogLines(
  { client }: { client: Client },
  id: string,
  name: string,
): Promise<string[]> {
  let text = "";
  const sink = new Writable({
    write(chunk, _, done) {
      text += chunk;
      done();
    },
  });
  try {
    const query = { stdout: true, stderr: true, tail: `${LINES}`, hideValues: true };
    const stream = await client.open("GET /tasks/:id/logs", {
      params: { id },
      query,
      signal: AbortSignal.timeout(TIMEOUT_MS),
    });
    if (stream.headers["content-type"] === "application/vnd.docker.raw-stream")
      for await (const chunk of stream) text += chunk;
    else await demultiplex(stream, sink, sink);
  } catch {
    // Best effort: the task's failure is reported without its log.
  }
  text = stripVTControlCharacters(text);
  const lines = text.trimEnd().split(/\r?\n/).slice(-LINES);
  return text.trim() === "" ? [] : [`The last lines of ${name}:`, ...lines.map((line) => `  | ${line}`)];
}
