import { subjects, tokenName } from "@creel/bus";
import type { BusFlags } from "../options/bus.ts";
import type { LogOptions } from "../options/logs.ts";
import { logOutput } from "../output/log-output.ts";
import { write } from "../rest/frames.ts";
import { dateOf, readMessages } from "./read.ts";

/** A log line in the format of the json-file driver. */
interface Entry {
  log: string;
  stream: string;
  time: string;
}

/** `creel logs --bus`: the logs of a service, of one of its tasks (SERVICE.SLOT), or of a container on any node. */
export async function printLogs(name: string, o: LogOptions & BusFlags): Promise<void> {
  const [, service, slot] = /^(.+)\.([^.]+)$/.exec(name) ?? [];
  const follow = o.follow === true;
  const messages = readMessages(o, {
    subjects: (cluster) => [
      subjects.taskLogs(cluster, name),
      ...(slot === undefined ? [] : [subjects.taskLogs(cluster, service, slot)]),
      subjects.containerLogs(cluster, undefined, name),
    ],
    // Read the whole history, except with `--follow --tail 0`.
    since: o.since ?? (follow && o.tail === "0" ? undefined : "0"),
    until: o.until,
    follow,
  });
  const from = o.since === undefined ? "" : dateOf(o.since).toISOString();
  const to = o.until === undefined ? "~" : dateOf(o.until).toISOString();
  const tail = /^\d+$/.test(o.tail) ? Number(o.tail) : Number.POSITIVE_INFINITY;
  let past: (() => Promise<void>)[] = [];
  for await (const { subject, body, isPast } of messages) {
    const prefix = prefixOf(subject);
    for (const line of body.split("\n")) {
      if (line === "") continue;
      const { log, stream, time } = JSON.parse(line) as Entry;
      if (time < from || time > to) continue;
      const text = `${o.timestamps ? `${time} ` : ""}${prefix}${log}`;
      const print = () =>
        write(logOutput(stream === "stderr" ? process.stderr : process.stdout), Buffer.from(text));
      if (!isPast && past.length === 0) await print();
      else past.push(print);
      if (past.length > tail) past = past.slice(-tail);
    }
    if (isPast && tail !== Number.POSITIVE_INFINITY) continue;
    for (const print of past.splice(0)) await print();
  }
  for (const print of past) await print();
}

/** The task name that prefixes a service's log lines; empty for standalone containers. */
function prefixOf(subject: string): string {
  const [, , kind, service = "", slot = ""] = subject.split(".");
  return kind === "logs" ? `${tokenName(service)}.${tokenName(slot)}    | ` : "";
}
