import type { PublishedHost } from "@creel/shared/api/dns";
import { invalid } from "@creel/shared/errors";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { polled, until } from "../../live/follow.ts";
import { collect, parseDuration } from "../../options/values.ts";
import { formatList, type ListOptions, type ListView, listOptions } from "../../output/listing.ts";

const FIRST_UPDATE_TIMEOUT_MS = 3 * 60_000;

const view: ListView<PublishedHost> = {
  fields: {
    Name: (host) => host.Name,
    TTL: (host) => `${host.TTL}s`,
    Private: (host) => host.Private,
    State: (host) => host.State,
    Addresses: (host) => host.Addresses.join(", "),
    Omitted: (host) => host.Omitted.map(({ Node, Reason }) => `${Node}: ${Reason}`).join("; "),
    Error: (host) => host.Error ?? "",
  },
  columns: ["Name", "TTL", "State", "Addresses", "Omitted"],
  quiet: "Name",
};

interface PublishOptions {
  /** In nanoseconds. */
  ttl?: number;
  private?: boolean;
  replace?: string[];
}

/** `creel route dns publish` */
export function publish(command: Command, bind: Bind): void {
  command
    .argument("<name...>", "hostnames, or wildcards such as *.shop.example")
    .option("--ttl <duration>", "TTL of the records (default: 60s)", parseDuration)
    .option("--private", "publish the nodes' cluster addresses")
    .option("--no-private", "publish the nodes' public addresses")
    .option("--replace <addresses>", "remove these existing records that do not point at a node", collect)
    .action(
      bind(async (context: Context, names: string[], o: PublishOptions) => {
        const settings = {
          TTL: o.ttl === undefined ? undefined : Math.ceil(o.ttl / 1e9),
          Private: o.private,
          Replace: o.replace?.flatMap((list) => list.split(",")),
        };
        for (const name of names) {
          const { Name, Warnings } = await context.client.call("POST /creel/routes/records", {
            body: { Name: name, ...settings },
          });
          for (const warning of Warnings) context.warn(warning);
          const { Addresses } = await waitForFirstUpdate(context, Name);
          context.print(`${Name} points at the healthy nodes: ${Addresses.join(", ")}`);
        }
      }),
    );
  examples(
    command,
    "creel route dns publish shop.example www.shop.example",
    "creel route dns publish --private --ttl 10s wiki.internal",
  );
}

async function waitForFirstUpdate({ client, warn }: Context, name: string): Promise<PublishedHost> {
  const { clock } = client;
  const deadline = clock.now() + FIRST_UPDATE_TIMEOUT_MS;
  const fetchHost = async (): Promise<PublishedHost | undefined> =>
    (await client.call("GET /creel/routes/records")).find(({ Name }) => Name === name);
  const host = await until(
    polled(fetchHost, { outage: { warn }, clock }),
    (each) => each?.State !== "updating" || clock.now() > deadline,
  );
  if (!host) throw invalid(`${name} was unpublished during the update`);
  if (host.State === "synced") return host;
  throw invalid(
    `${host.Error ?? `${name} is not updated yet`}. The leader keeps retrying: see creel route dns status`,
  );
}

/** `creel route dns unpublish` */
export function unpublish(command: Command, bind: Bind): void {
  command.argument("<name...>").action(
    bind(async ({ client, print }: Context, names: string[]) => {
      for (const name of names) {
        await client.call("DELETE /creel/routes/records/:name", { params: { name } });
        print(`${name} is no longer updated. Its existing records are kept.`);
      }
    }),
  );
  examples(command, "creel route dns unpublish shop.example");
}

/** `creel route dns status` */
export function status(command: Command, bind: Bind): void {
  listOptions(command, { quiet: "print only names" })
    .option("--json", "print one JSON array with all fields")
    .action(
      bind(async ({ client, print, warn }: Context, o: ListOptions & { json?: boolean }) => {
        const hosts = await client.call("GET /creel/routes/records");
        if (o.json) return print(JSON.stringify(hosts, null, 2));
        for (const line of await formatList(hosts, view, o)) print(line);
        if (!o.format && !o.quiet)
          for (const error of new Set(hosts.flatMap((host) => host.Error ?? []))) warn(error);
      }),
    );
  examples(command, "creel route dns status", "creel route dns status --json");
}
