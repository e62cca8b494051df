import type { ClusterPlugin, Plugin } from "@creel/shared/api/plugins";
import { invalid } from "@creel/shared/errors";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { filterOption, filterQuery } from "../../options/filters.ts";
import { formatList, type ListOptions, type ListView, listOptions } from "../../output/listing.ts";
import { truncate } from "../../output/text-width.ts";

const nodeView = (short: boolean): ListView<Plugin> => ({
  fields: {
    ID: ({ Id }) => (short ? Id.slice(0, 12) : Id),
    Name: (plugin) => plugin.Name,
    Description: ({ Config }) =>
      short ? truncate(Config.Description ?? "", 45) : (Config.Description ?? ""),
    Enabled: (plugin) => plugin.Enabled,
    PluginReference: (plugin) => plugin.PluginReference ?? "",
  },
  headings: { PluginReference: "IMAGE" },
  columns: ["ID", "Name", "Description", "Enabled"],
});

const clusterView: ListView<{ plugin: ClusterPlugin; node: ClusterPlugin["Nodes"][number] }> = {
  fields: {
    Name: ({ plugin }) => plugin.Name,
    PluginReference: ({ plugin }) => plugin.PluginReference,
    Node: ({ node }) => node.Hostname,
    State: ({ node }) => node.State,
    Error: ({ node }) => node.Error ?? "",
  },
  headings: { PluginReference: "IMAGE" },
  columns: ["Name", "Node", "State", "Error"],
  quiet: "Name",
};

export function ls(command: Command, bind: Bind): void {
  listOptions(filterOption(command, "capability, enabled"))
    .option("--cluster", "list the cluster's plugins, with their state on each node")
    .action(
      bind(async ({ client, print }: Context, o: ListOptions & { filter?: string[]; cluster?: boolean }) => {
        if (!o.cluster) {
          const plugins = await client.call("GET /plugins", { query: filterQuery(o.filter) });
          for (const line of await formatList(plugins, nodeView(o.trunc !== false), o)) print(line);
          return;
        }
        if (o.filter) throw invalid("--filter cannot be used with --cluster");
        const plugins = await client.call("GET /creel/plugins");
        const rows = plugins.flatMap((plugin) =>
          plugin.Nodes.slice(0, o.quiet ? 1 : undefined).map((node) => ({ plugin, node })),
        );
        for (const line of await formatList(rows, clusterView, o)) print(line);
      }),
    );
  examples(command, "creel plugin ls --filter capability=volumedriver", "creel plugin ls --cluster");
}
