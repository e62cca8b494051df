import type { Network } from "@creel/shared/api/networks";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { filterOption, filterQuery } from "../../options/filters.ts";
import { shortId } from "../../output/format.ts";
import {
  formatList,
  type ListOptions,
  type ListView,
  labelFields,
  listOptions,
} from "../../output/listing.ts";

export function ls(command: Command, bind: Bind): void {
  listOptions(filterOption(command, "driver, id, label, name, scope, type, dangling")).action(
    bind(async ({ client, print }: Context, o: ListOptions & { filter?: string[] }) => {
      const networks = await client.call("GET /networks", { query: filterQuery(o.filter) });
      networks.sort((a, b) => (a.Name < b.Name ? -1 : 1));
      for (const line of await formatList(networks, view(o), o)) print(line);
    }),
  );
  examples(
    command,
    "creel network ls --filter driver=overlay",
    "creel network ls --format '{{.Name}} {{.Scope}}'",
  );
}

function view(o: ListOptions): ListView<Network> {
  return {
    fields: {
      ID: (network) => (o.trunc === false ? network.Id : shortId(network.Id)),
      Name: (network) => network.Name,
      Driver: (network) => network.Driver,
      Scope: (network) => network.Scope,
      IPv4: () => "true",
      IPv6: (network) => String(network.EnableIPv6),
      Internal: (network) => String(network.Internal),
      CreatedAt: (network) => network.Created,
      ...labelFields<Network>((network) => network.Labels),
    },
    headings: { ID: "NETWORK ID" },
    columns: ["ID", "Name", "Driver", "Scope"],
  };
}
