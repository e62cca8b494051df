import { demultiplex, write } from "@creel/shared/client/frames";
import { parseDetails, searchLogs, splitTaskName } from "@creel/shared/client/logs";
import { invalid } from "@creel/shared/errors";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import { clusterName } from "../../compose/convert/names.ts";
import type { Context } from "../../context.ts";
import { hasStatus } from "../../error.ts";
import { type LogOptions, logOptions, logQuery, searchOptions } from "../../options/logs.ts";
import { logOutput } from "../../output/log-output.ts";
import { paint } from "../../output/style.ts";
import type { Client } from "../../rest/client.ts";
import { lineSink } from "../service/logs.ts";
import { type FileOptions, projectOf, projectOptions } from "./files.ts";
import { findServices, keyOfService, shortName, splitSlot } from "./objects.ts";

const COLOURS = ["cyan", "yellow", "green", "magenta", "blue"] as const;

type StackLogOptions = FileOptions & LogOptions & { color: boolean; logPrefix: boolean };

/** `creel stack logs` */
export function logs(command: Command, bind: Bind): void {
  logOptions(
    projectOptions(
      command.argument(
        "[service...]",
        "service names in the Compose file, or replicas such as web.2 (default: all)",
      ),
      "--file",
    ),
  );
  searchOptions(command)
    .option("--no-color", "disable colored output")
    .option("--no-log-prefix", "do not prefix lines with the service name")
    .action(bind(run));
  examples(
    command,
    "creel stack logs -f",
    "creel stack logs --tail 20 web db",
    "creel stack logs -p shop --since 12h --grep '(?i)error'",
  );
}

async function run(context: Context, names: string[], o: StackLogOptions): Promise<void> {
  const { client } = context;
  const stack = await projectOf(context, o);
  const keyByName = new Map(
    (await findServices(client, stack, [])).map((each) => [each.Spec.Name, keyOfService(each)]),
  );
  const deployed = [...keyByName.keys()];
  const wanted = names.map((text) => {
    // a service's own name may end with a number
    const { key, slot } = deployed.includes(clusterName(stack, text))
      ? { key: text, slot: undefined }
      : splitSlot(text);
    const isFullName = !deployed.includes(clusterName(stack, key)) && deployed.includes(key);
    const name = isFullName ? key : clusterName(stack, key);
    return { key, name, selector: slot === undefined ? name : `${name}.${slot}` };
  });
  const query = { ...logQuery({ ...o, details: true, timestamps: true }), grep: o.grep };
  // Reject a name that matches neither a deployed service nor a retained log, even if other names match.
  const unverified = wanted.length > 1 ? wanted.filter(({ selector }) => !deployed.includes(selector)) : [];
  for (const { key, selector } of unverified) {
    const probe = await searchLogs(client, { stdout: true, tail: "0", stack, service: [selector] }).catch(
      (error: unknown) => explainMissing(client, stack, [key], error),
    );
    probe.destroy();
  }
  const service = wanted.map(({ selector }) => selector);
  const shown = wanted.length > 0 ? wanted.map(({ name }) => name) : deployed;
  const format = lineFormat((name) => keyByName.get(name) ?? shortName(stack, name), shown, o);
  const keys = wanted.map(({ key }) => key);
  const stream = await searchLogs(client, { ...query, stack, service }).catch((error: unknown) =>
    explainMissing(client, stack, keys, error),
  );
  const print = async (line: string) => {
    const parts = splitLine(line);
    const { taskName } = parseDetails(parts.details);
    if (taskName === undefined) return await write(logOutput(process.stderr), Buffer.from(`${parts.text}\n`));
    await write(logOutput(), Buffer.from(format(splitTaskName(taskName), parts)));
  };
  await demultiplex(stream, lineSink(print), lineSink(print));
}

interface Line {
  time: string;
  details: string;
  text: string;
}
type Format = (task: { service: string; slot: number | undefined }, line: Line) => string;

function splitLine(line: string): Line {
  const [, time = "", details = "", text = line] = /^(\S+) (\S*) ?(.*)$/s.exec(line) ?? [];
  return { time, details, text };
}

/** Returns a line formatter that assigns a colour to each service, including removed ones. */
function lineFormat(keyOf: (name: string) => string, services: string[], o: StackLogOptions): Format {
  const known = [...services];
  let width = Math.max(0, ...known.map((name) => keyOf(name).length + 2));
  return ({ service, slot }, { time, details, text }) => {
    if (!known.includes(service)) known.push(service);
    const short = keyOf(service);
    width = Math.max(width, short.length + 2);
    const name = `${short}${slot ? `.${slot}` : ""}`.padEnd(width);
    const colour = COLOURS[known.indexOf(service) % COLOURS.length]!;
    const parts = [
      ...(o.logPrefix ? [o.color ? paint(colour, `${name} |`) : `${name} |`] : []),
      ...(o.timestamps ? [time] : []),
      ...(o.details ? [details] : []),
    ];
    return `${[...parts, text].join(" ")}\n`;
  };
}

/** Rethrows a search error. A missing service is reported by its name in the Compose file. */
async function explainMissing(client: Client, stack: string, keys: string[], error: unknown): Promise<never> {
  const isMissing = hasStatus(error, 404);
  if (isMissing && (await findServices(client, stack, keys)).length === 0)
    throw invalid(`stack ${stack} has no services`);
  throw error;
}
