import assert from "node:assert/strict";
import { poll } from "../cluster.ts";
import { logLine, MANY_LINES } from "./inputs.ts";
import { ALL_CLIENTS, COMMANDS, type Operation, type Work } from "./operation.ts";
import type { Client, Place, Side } from "./side.ts";

const TASKS = 4;
const TASK_LINES = 50_000;

/** A container or a service whose tasks have each written so many lines. */
interface Writer {
  name: string;
  lines: number;
  /** Set for a service. */
  place?: Place;
}

const SHORT: Writer = { name: "short", lines: 10 };
const LONG: Writer = { name: "long", lines: MANY_LINES };
const QUIET: Writer = { name: "quiet", lines: 10, place: "local" };
const CHATTY: Writer = { name: "chatty", lines: TASK_LINES, place: "local" };
const REMOTE: Writer = { name: "chatty-far", lines: TASK_LINES, place: "remote" };

const pathOf = ({ name, place }: Writer, tail: number | "all") =>
  `/${place ? "services" : "containers"}/${name}/logs?stdout=1&stderr=1&tail=${tail}`;

function written(side: Side, writer: Writer): Promise<unknown> {
  const { name, lines, place } = writer;
  return side.once(`log of ${name}`, async () => {
    await side.inputs.path("lines");
    const script = `head -n ${lines} /in/lines`;
    await (place ? side.service(name, place, TASKS, script) : side.container(name, script));
    await poll(`the last line of ${name}`, async () => {
      const { output } = await side.get(pathOf(writer, 1));
      return output.split(logLine(lines)).length > (place ? TASKS : 1) || undefined;
    });
  });
}

/** Each of the last lines is there once for each task, and a container's lines are in order. */
function check(output: string, { lines, place }: Writer, tail: number): void {
  const found = output.match(/line \d{6} .*\n/g) ?? [];
  const copies = place ? TASKS : 1;
  assert.equal(found.length, tail * copies, "the number of lines");
  if (place) found.sort();
  const wrong = found.findIndex((line, i) => line !== logLine(lines - tail + 1 + Math.floor(i / copies)));
  assert.equal(found[wrong], undefined, `line ${wrong} of the output`);
}

function read(part: string, writer: Writer, tail: number | "all", work: Work, clients: Client[]): Operation {
  const command = `${writer.place ? "service " : ""}logs${tail === "all" ? "" : ` --tail ${tail}`}`;
  const lines = `${writer.lines.toLocaleString("en")} lines`;
  const where = writer.place === "remote" ? ", on another node" : "";
  return {
    part,
    name: `${command} of ${writer.place ? `${TASKS} tasks with ${lines} each` : lines}${where}`,
    work,
    clients,
    async run(side, client) {
      await written(side, writer);
      const { ms, output } = await (client === "REST"
        ? side.get(pathOf(writer, tail))
        : side.sh(`$cli ${command} ${writer.name}`, client));
      check(output, writer, tail === "all" ? writer.lines : tail);
      return ms;
    },
  };
}

/** The logs of containers and of services. No row reads thousands of a service's lines, at which dockerd stalls for good. */
export const logs: Operation[] = [
  read("logs.small", SHORT, "all", "client", ["docker", "REST"]),
  read("logs.tail", LONG, 100, "daemon", ALL_CLIENTS),
  read("logs.all", LONG, "all", "stream", COMMANDS),
  read("service-logs.small", QUIET, "all", "client", ["docker", "REST"]),
  read("service-logs.tail", CHATTY, 10, "daemon", ALL_CLIENTS),
  read("service-logs.remote-tail", REMOTE, 10, "daemon", ALL_CLIENTS),
];
