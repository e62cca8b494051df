import { type Received, subjects, tokenName } from "@creel/bus";
import { write } from "@creel/shared/client/frames";
import type { BusFlags } from "../options/bus.ts";
import type { LogOptions } from "../options/logs.ts";
import { logOutput } from "../output/log-output.ts";
import { dateOf, readMessages } from "./read.ts";

/** Lines are split at 16 KiB, or into smaller parts for a server with a low `max_payload`. */
const MIN_PART = 1024;
/** Bounds the memory for output without newlines. */
const MAX_JOINED = 16 << 20;

/** A log line in the format of the json-file driver, with the subject of its message. */
interface Entry {
  subject: string;
  log: string;
  stream: string;
  time: string;
}

/** `creel logs --bus`: the logs of a service, of one of its tasks (SERVICE.SLOT), or of a container on any node. */
export async function printLogs(name: string, o: LogOptions & BusFlags): Promise<void> {
  const [, service, slot] = /^(.+)\.([^.]+)$/.exec(name) ?? [];
  const follow = o.follow === true;
  // Read the whole history, except with `--follow --tail 0`.
  const since = o.since ?? (follow && o.tail === "0" ? undefined : "0");
  const messages = readMessages(o, {
    subjects: (cluster) => [
      subjects.taskLogs(cluster, name),
      ...(slot === undefined ? [] : [subjects.taskLogs(cluster, service, slot)]),
      subjects.containerLogs(cluster, undefined, name),
    ],
    since,
    until: o.until,
    follow,
  });
  const tail = since === undefined ? "all" : o.tail;
  for await (const { subject, log, stream, time } of selectEntries(messages, { ...o, tail })) {
    const text = `${o.timestamps ? `${time} ` : ""}${prefixOf(subject)}${log}`;
    await write(logOutput(stream === "stderr" ? process.stderr : process.stdout), Buffer.from(text));
  }
}

/** Yields the entries between `--since` and `--until`. `--tail` limits the history, but not the entries that follow it. */
export async function* selectEntries(
  messages: AsyncIterable<Received>,
  o: LogOptions,
): AsyncGenerator<Entry> {
  const startedAt = new Date().toISOString();
  const from = o.since === undefined ? "" : dateOf(o.since).toISOString();
  const to = o.until === undefined ? "~" : dateOf(o.until).toISOString();
  let isBuffering = /^\d+$/.test(o.tail);
  const history: Entry[] = [];
  for await (const { lines, isPast } of wholeLines(messages)) {
    const entries = lines.filter(({ time }) => time >= from && time <= to);
    if (!isBuffering) {
      yield* entries;
      continue;
    }
    // The first message without `isPast` ends the history. If the history is empty, that message is a new one.
    const endsHistory = o.follow && !isPast;
    const { past = [], live = [] } = Object.groupBy(entries, ({ time }) =>
      endsHistory && time >= startedAt ? "live" : "past",
    );
    for (const entry of past) history.push(entry);
    history.splice(0, Math.max(0, history.length - Number(o.tail)));
    if (!endsHistory) continue;
    isBuffering = false;
    yield* [...history.splice(0), ...live];
  }
  yield* history;
}

/** Parses the messages, and joins the entries of a line that was split. */
async function* wholeLines(
  messages: AsyncIterable<Received>,
): AsyncGenerator<{ lines: Entry[]; isPast: boolean }> {
  const begun = new Map<string, Entry>();
  for await (const { subject, body, isPast } of messages) {
    const lines: Entry[] = [];
    for (const document of body.split("\n")) {
      if (document === "") continue;
      const part: Entry = { ...JSON.parse(document), subject };
      const key = `${subject} ${part.stream}`;
      const first = begun.get(key);
      const line = first ? { ...first, log: first.log + part.log } : part;
      begun.delete(key);
      // without a newline, a short entry is the last output of a container
      const goesOn =
        !part.log.endsWith("\n") && (first !== undefined || Buffer.byteLength(part.log) >= MIN_PART);
      if (goesOn && line.log.length < MAX_JOINED) begun.set(key, line);
      else lines.push(line);
    }
    yield { lines, isPast };
  }
  yield { lines: [...begun.values()], isPast: true };
}

/** The task name that prefixes a service's log lines; empty for standalone containers. */
function prefixOf(subject: string): string {
  const [, , kind, service = "", slot = ""] = subject.split(".");
  return kind === "logs" ? `${tokenName(service)}.${tokenName(slot)}    | ` : "";
}
