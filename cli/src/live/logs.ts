import { Writable } from "node:stream";
import { StringDecoder } from "node:string_decoder";
import { setTimeout as delay } from "node:timers/promises";
import type { LogBatch } from "@creel/shared/api/dashboard";
import { printable } from "../output/printable.ts";
import type { Client } from "../rest/client.ts";
import { demultiplex } from "../rest/frames.ts";

const BATCH_MS = 250;
/** Of a batch; the oldest are left out. */
const MAX_LINES = 500;
const MAX_LENGTH = 4_000;
/** Of each task's earlier lines, so many are shown, or searched. */
const TAIL = 200;
const SEARCHED_TAIL = 10_000;
const LINE = /^(\S+) (?:\S*com\.docker\.swarm\.task\.id=(\w+)\S* )?(.*)$/s;

/** Whose log is wanted. */
export interface LogQuery {
  kind: "service" | "task";
  id: string;
  /** The name of the service. */
  service: string;
  /** Only lines that contain this text, in any case. */
  search: string;
}

interface RawLine {
  time: string;
  taskId: string;
  text: string;
  stderr: boolean;
}

/** Follows a log at a rate that a person's screen can take, until it ends or `signal` aborts. The first batch may be empty. */
export async function* followLog(
  client: Client,
  query: LogQuery,
  signal: AbortSignal,
): AsyncGenerator<LogBatch> {
  const search = query.search.toLowerCase();
  const tail = String(search === "" ? TAIL : SEARCHED_TAIL);
  const stream = await client.open(
    query.kind === "service" ? "GET /services/:id/logs" : "GET /tasks/:id/logs",
    {
      params: { id: query.id },
      query: { stdout: true, stderr: true, follow: true, timestamps: true, details: true, tail },
      signal,
    },
  );
  let [lines, skipped]: [RawLine[], number] = [[], 0];
  const trim = () => {
    skipped += Math.max(0, lines.length - MAX_LINES);
    lines = lines.slice(-MAX_LINES);
  };
  const sink = (stderr: boolean) =>
    splitLines((line) => {
      const [, time, taskId = "", text = ""] = LINE.exec(line) ?? [];
      if (time === undefined || !text.toLowerCase().includes(search)) return;
      lines.push({ time, taskId, text: text.slice(0, MAX_LENGTH), stderr });
      if (lines.length >= 2 * MAX_LINES) trim();
    });
  const copy = async () => {
    if (stream.headers["content-type"] !== "application/vnd.docker.raw-stream")
      return await demultiplex(stream, sink(false), sink(true));
    const terminal = sink(false);
    for await (const chunk of stream) terminal.write(chunk);
  };
  let ended: { error?: unknown } | undefined;
  copy().then(
    () => (ended = {}),
    (error: unknown) => (ended = { error }),
  );
  const nameOf = taskNames(client, query.service);
  try {
    for (let first = true; !signal.aborted && (!ended || lines.length > 0); first = false) {
      await delay(BATCH_MS);
      trim();
      const [batch, Skipped] = [lines, skipped];
      [lines, skipped] = [[], 0];
      if (batch.length === 0 && !first) continue;
      const named = batch.map(async ({ time, taskId, text, stderr }) => ({
        Time: time,
        Source: taskId && (await nameOf(taskId)),
        Text: printable(text),
        Stderr: stderr,
      }));
      yield { Skipped, Lines: await Promise.all(named) };
    }
  } finally {
    stream.destroy();
  }
  if (ended?.error && !signal.aborted) throw ended.error;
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

/** Names tasks by their slots; those of a global service, and those that are gone, by their ids. */
function taskNames(client: Client, service: string): (id: string) => Promise<string> {
  const known = new Map<string, Promise<string>>();
  const lookUp = async (id: string) => {
    // a task that is gone is named by its id
    const task = await client.call("GET /tasks/:id", { params: { id } }).catch(() => undefined);
    return `${service}.${task?.Slot || id.slice(0, 6)}`;
  };
  return (id) => {
    if (!known.has(id)) known.set(id, lookUp(id));
    return known.get(id)!;
  };
}
