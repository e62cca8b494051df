import { invalid } from "@creel/shared/errors";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import { clusterName } from "../../compose/convert/names.ts";
import type { Context } from "../../context.ts";
import { type LogOptions, logOptions, logQuery } from "../../options/logs.ts";
import { logOutput } from "../../output/log-output.ts";
import { paint } from "../../output/style.ts";
import { demultiplex, write } from "../../rest/frames.ts";
import { lineSink } from "../service/logs.ts";
import { type FileOptions, projectOf, projectOptions } from "./files.ts";
import { findServices, shortName, splitSlot } from "./objects.ts";

const COLOURS = ["cyan", "yellow", "green", "magenta", "blue"] as const;
/** While following, lines wait this long for earlier ones of other services. */
const MERGE_MS = 200;
/** More lines than this are printed without waiting for earlier ones. */
const MAX_WAITING = 200_000;

/** `creel stack logs` */
export function logs(command: Command, bind: Bind): void {
  logOptions(
    projectOptions(
      command.argument(
        "[service...]",
        "by their names in the compose file; web.2 for a certain task (default: all)",
      ),
      "--file",
    ),
  ).action(bind(run));
  examples(command, "creel stack logs -f", "creel stack logs --tail 20 web db", "creel stack logs -p shop");
}

async function run(context: Context, names: string[], o: FileOptions & LogOptions): Promise<void> {
  const { client } = context;
  const stack = await projectOf(context, o);
  const deployed = (await findServices(client, stack, [])).map(({ Spec }) => Spec.Name);
  // a service's own name may end with a number
  const wanted = names.map((key) =>
    deployed.includes(clusterName(stack, key)) ? { key, slot: undefined } : splitSlot(key),
  );
  const services = await findServices(
    client,
    stack,
    wanted.map(({ key }) => key),
  );
  if (services.length === 0) throw invalid(`stack ${stack} has no services`);
  const width = Math.max(...services.map(({ Spec }) => shortName(stack, Spec.Name).length + 2));
  const slots = new Map<string, Promise<number | undefined>>();
  const slotOf = (id: string) => {
    if (!slots.has(id))
      slots.set(
        id,
        client.call("GET /tasks/:id", { params: { id } }).then(
          ({ Slot }) => Slot,
          // the lines of a removed task are shown without its slot
          () => undefined,
        ),
      );
    return slots.get(id)!;
  };
  const waiting: { time: string; text: string }[] = [];
  const flush = async () => {
    const lines = waiting.splice(0).sort((a, b) => (a.time < b.time ? -1 : a.time > b.time ? 1 : 0));
    if (lines.length > 0) await write(logOutput(), Buffer.from(lines.map(({ text }) => text).join("")));
  };
  // the last flush reports an output that is closed
  const timer = o.follow ? setInterval(() => flush().catch(() => {}), MERGE_MS) : undefined;
  const read = async ({ ID, Spec }: (typeof services)[number], i: number) => {
    const take = async (line: string) => {
      const [, time = "", details = "", text = line] = /^(\S+) (\S*) ?(.*)$/s.exec(line) ?? [];
      const task = /com\.docker\.swarm\.task\.id=(\w+)/.exec(details)?.[1];
      const slot = task && (await slotOf(task));
      if (wanted[i]?.slot !== undefined && wanted[i].slot !== slot) return;
      const name = `${shortName(stack, Spec.Name)}${slot ? `.${slot}` : ""}`.padEnd(width);
      const parts = [
        paint(COLOURS[i % COLOURS.length]!, `${name} |`),
        ...(o.timestamps ? [time] : []),
        ...(o.details ? [details] : []),
        text,
      ];
      if (waiting.push({ time, text: `${parts.join(" ")}\n` }) > MAX_WAITING) await flush();
    };
    const query = logQuery({ ...o, details: true, timestamps: true });
    const stream = await client.open("GET /services/:id/logs", { params: { id: ID }, query });
    if (stream.headers["content-type"] !== "application/vnd.docker.raw-stream")
      return await demultiplex(stream, lineSink(take), lineSink(take));
    const sink = lineSink(take);
    for await (const chunk of stream) await write(sink, chunk as Buffer);
  };
  const results = await Promise.allSettled(services.map(read));
  clearInterval(timer);
  await flush();
  for (const result of results) if (result.status === "rejected") throw result.reason;
}
