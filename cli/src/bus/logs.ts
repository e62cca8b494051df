import { type Received, subjects, tokenName } from "@creel/bus";
import type { BusFlags } from "../options/bus.ts";
import type { LogOptions } from "../options/logs.ts";
import { logOutput } from "../output/log-output.ts";
import { write } from "../rest/frames.ts";
import { dateOf, readMessages } from "./read.ts";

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
  for await (const { subject, body, isPast } of messages) {
    const entries = body
      .split("\n")
      .filter((line) => line !== "")
      .map((line): Entry => ({ ...JSON.parse(line), subject }))
      .filter(({ time }) => time >= from && time <= to);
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

/** The task name that prefixes a service's log lines; empty for standalone containers. */
function prefixOf(subject: string): string {
  const [, , kind, service = "", slot = ""] = subject.split(".");
  return kind === "logs" ? `${tokenName(service)}.${tokenName(slot)}    | ` : "";
}
