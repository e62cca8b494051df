import { setTimeout as delay } from "node:timers/promises";
import type { Stats } from "@creel/shared/api/containers";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { DaemonError, Exit } from "../../error.ts";
import { formatList, type ListOptions } from "../../output/listing.ts";
import { type ContainerUsage, usageBetween, view } from "./usage.ts";

const INTERVAL_MS = 1000;
/** Limit on concurrent requests. */
const MAX_REQUESTS = 50;

interface StatsOptions extends ListOptions {
  all?: boolean;
  stream: boolean;
}

/** `creel stats` */
export function stats(command: Command, bind: Bind): void {
  command
    .argument("[container...]")
    .option("--format <format>", "table, table TEMPLATE, json, or a Go template for each")
    .option("--no-trunc", "do not shorten ids and texts")
    .option("-a, --all", "also show stopped containers")
    .option("--no-stream", "show the usage once, and exit")
    .action(bind(showStats));
  examples(
    command,
    "creel stats",
    "creel stats --no-stream web db",
    "creel stats --no-stream --format '{{.Name}}: {{.CPUPerc}} {{.MemUsage}}'",
  );
}

async function showStats(context: Context, names: string[], o: StatsOptions): Promise<void> {
  const inPlace = Boolean(process.stdout.isTTY) && o.stream;
  const samples = new Map<string, Stats>();
  for (;;) {
    const startedAt = Date.now();
    const targets = names.length > 0 ? names : await listContainers(context, o.all ?? false);
    const found: ContainerUsage[] = [];
    for (let i = 0; i < targets.length; i += MAX_REQUESTS) {
      const batch = targets
        .slice(i, i + MAX_REQUESTS)
        .map((name) => sample(context, name, o.stream, samples));
      found.push(...(await Promise.all(batch)).filter((each) => each !== undefined));
    }
    if (names.length > 0 && found.length === 0) throw new Exit(1);
    const lines = await formatList(found, view(o), o);
    // clears the rest of each line, and the lines below the last one
    const shown = inPlace
      ? `\x1b[H${lines.map((line) => `${line}\x1b[K\n`).join("")}\x1b[J`
      : `${lines.join("\n")}\n`;
    if (lines.length > 0) process.stdout.write(shown);
    if (!o.stream) break;
    await delay(Math.max(0, startedAt + INTERVAL_MS - Date.now()));
  }
}

async function listContainers({ client }: Context, all: boolean): Promise<string[]> {
  return (await client.call("GET /containers/json", { query: { all } })).map(({ Id }) => Id);
}

/** A container's resource usage. Undefined if it does not exist, which is reported if the user named it. */
async function sample(
  { client, warn }: Context,
  name: string,
  stream: boolean,
  samples: Map<string, Stats>,
): Promise<ContainerUsage | undefined> {
  try {
    // without an earlier sample, the daemon takes two
    const earlier = samples.get(name);
    const query = { stream: false, "one-shot": stream && earlier !== undefined };
    const now = await client.call("GET /containers/:id/stats", { params: { id: name }, query });
    samples.set(name, now);
    return usageBetween(name, now, earlier?.cpu_stats ?? now.precpu_stats);
  } catch (error) {
    if (!(error instanceof DaemonError) || error.status !== 404) throw error;
    if (!samples.delete(name)) warn(`Error response from daemon: ${error.message}`);
    return undefined;
  }
}
