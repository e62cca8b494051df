import type { Event } from "@creel/shared/api/system";
import type { Command } from "commander";
import type { EventOptions } from "../../bus/events.ts";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { busFlags } from "../../options/bus.ts";
import { filterOption, filterQuery } from "../../options/filters.ts";
import { absoluteTime } from "../../options/logs.ts";
import { formatObject } from "../../output/listing.ts";

interface Options extends EventOptions {
  format?: string;
}

/** `creel events` */
export function events(command: Command, bind: Bind): void {
  busFlags(filterOption(command, "type, event, container, image, network, node, service, volume, label"))
    .option("--since <time>", "show events since a timestamp or relative time, such as 10m")
    .option("--until <time>", "show events until a timestamp or relative time, such as 10m")
    .option("--format <format>", "output format: json or a Go template")
    .action(bind(run));
  examples(
    command,
    "creel events --since 10m --filter type=container",
    "creel events --bus nats://10.0.0.5:4222 --filter type=service",
    "creel events --format '{{.Type}} {{.Action}} {{.Actor.ID}}'",
  );
}

async function run({ client, print }: Context, o: Options): Promise<void> {
  const query = { since: absoluteTime(o.since), until: absoluteTime(o.until), ...filterQuery(o.filter) };
  const events =
    o.bus === undefined
      ? client.lines("GET /events", { query })
      : (await import("../../bus/events.ts")).readEvents(o);
  for await (const event of events) {
    print(
      o.format === undefined
        ? formatEvent(event)
        : await formatObject(o.format === "json" ? event : templateFields(event), o.format),
    );
  }
}

/** Adds the field names of Docker's `--format` templates. */
function templateFields(event: Event): object {
  return {
    ...event,
    ID: event.Actor.ID,
    Status: event.Action,
    Time: event.time,
    TimeNano: event.timeNano,
    Scope: event.scope ?? "local",
  };
}

function formatEvent(event: Event): string {
  const attributes = Object.entries(event.Actor.Attributes ?? {})
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([name, value]) => `${name}=${value}`)
    .join(", ");
  const at = new Date(event.timeNano / 1e6).toISOString();
  return `${at} ${event.Type} ${event.Action} ${event.Actor.ID}${attributes && ` (${attributes})`}`;
}
