import { Writable } from "node:stream";
import { StringDecoder } from "node:string_decoder";
import { setTimeout as delay } from "node:timers/promises";
import { type FollowedLog, LOG_TAIL, type LogBatch } from "../api/dashboard.ts";
import type { RestClient } from "./calls.ts";
import { demultiplex } from "./frames.ts";
import { parseDetails, searchLogs, splitTaskName } from "./logs.ts";
import { printable } from "./printable.ts";

const BATCH_MS = 250;
/** Per batch; the oldest lines are dropped. */
const MAX_LINES = 500;
const MAX_LENGTH = 4_000;
const LINE = /^(\S+) (\S*) ?(.*)$/s;

interface RawLine {
  time: string;
  details: string;
  text: string;
  stderr: boolean;
}

/** Follows a log in rate-limited batches, until it ends or `signal` aborts. The first batch may be empty. */
export async function* followLog(
  client: RestClient,
  query: FollowedLog,
  signal: AbortSignal,
): AsyncGenerator<LogBatch> {
  const { id, since, until } = query;
  const flags = { stdout: true, stderr: true, follow: true, timestamps: true, details: true };
  const wanted = { ...flags, tail: String(LOG_TAIL), since, until, grep: patternOf(query) };
  const stream = await searchLogs(client, { ...wanted, service: [id] }, signal);
  let [lines, skipped]: [RawLine[], number] = [[], 0];
  const trim = () => {
    skipped += Math.max(0, lines.length - MAX_LINES);
    lines = lines.slice(-MAX_LINES);
  };
  const sink = (stderr: boolean) =>
    splitLines((line) => {
      const [, time, details = "", text = ""] = LINE.exec(line) ?? [];
      if (time === undefined) return;
      lines.push({ time, details, text: text.slice(0, MAX_LENGTH), stderr });
      if (lines.length >= 2 * MAX_LINES) trim();
    });
  let ended: { error?: unknown } | undefined;
  demultiplex(stream, sink(false), sink(true)).then(
    () => (ended = {}),
    (error: unknown) => (ended = { error }),
  );
  try {
    for (let first = true; !signal.aborted && (!ended || lines.length > 0); first = false) {
      await delay(BATCH_MS);
      trim();
      const [batch, Skipped] = [lines, skipped];
      [lines, skipped] = [[], 0];
      if (batch.length === 0 && !first) continue;
      const named = batch.map(({ time, details, text, stderr }) => ({
        Time: time,
        Source: sourceOf(query.service, details),
        Text: printable(text),
        Stderr: stderr,
      }));
      yield { Skipped, Lines: named };
    }
  } finally {
    stream.destroy();
  }
  if (ended?.error && !signal.aborted) throw ended.error;
}

/** Never empty: with a pattern, the tail is that of the merged log. Without one, each task would add a tail of its own. */
function patternOf({ search, isPattern }: FollowedLog): string {
  return `(?i)${isPattern ? search : search.replace(/[\\^$.|?*+()[\]{}]/g, "\\$&")}`;
}

function splitLines(onLine: (line: string) => void): Writable {
  const decoder = new StringDecoder();
  let rest = "";
  return new Writable({
    write(chunk: Buffer, _, done) {
      const parts = (rest + decoder.write(chunk)).split("\n");
      rest = parts.pop()!.slice(0, 2 * MAX_LENGTH);
      for (const line of parts) onLine(line);
      done();
    },
  });
}

/** Names a task by its slot, or by its id in a global service. */
function sourceOf(service: string, details: string): string {
  const { taskId, taskName = "" } = parseDetails(details);
  return taskId === undefined ? "" : `${service}.${splitTaskName(taskName).slot ?? taskId.slice(0, 6)}`;
}
