import type { Node } from "@creel/shared/api/nodes";
import type { SwarmInfo } from "@creel/shared/api/system";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { filterOption, filterQuery } from "../../options/filters.ts";
import { capitalize } from "../../output/format.ts";
import { formatList, type ListOptions, type ListView, listOptions } from "../../output/listing.ts";
import { compareNatural } from "../../output/natural-order.ts";

export function ls(command: Command, bind: Bind): void {
  listOptions(filterOption(command, "id, label, membership, name, node.label, role"), {
    trunc: false,
  }).action(
    bind(async (context: Context, o: ListOptions & { filter?: string[] }) => {
      const [nodes, { Swarm }] = await Promise.all([
        context.client.call("GET /nodes", { query: filterQuery(o.filter) }),
        context.client.call("GET /info"),
      ]);
      nodes.sort((a, b) => compareNatural(a.Description.Hostname, b.Description.Hostname));
      const isTable = o.format === undefined || o.format === "table";
      for (const line of await formatList(nodes, view(Swarm, isTable && !o.quiet), { ...o }))
        context.print(line);
    }),
  );
  examples(
    command,
    "creel node ls",
    "creel node ls --filter role=manager --format '{{.Hostname}} {{.ManagerStatus}}'",
  );
}

/** Docker's TLS status: whether the node's certificate is from the cluster's current root CA. */
export function tlsStatus(node: { Description: { TLSInfo?: object } }, cluster: object | undefined): string {
  const { TLSInfo } = node.Description;
  if (!TLSInfo || !cluster) return "Unknown";
  return JSON.stringify(TLSInfo) === JSON.stringify(cluster) ? "Ready" : "Needs Rotation";
}

function view({ NodeID: self, Cluster }: SwarmInfo, marked: boolean): ListView<Node> {
  return {
    fields: {
      ID: (node) => `${node.ID}${marked && node.ID === self ? " *" : ""}`,
      Self: (node) => node.ID === self,
      Hostname: (node) => node.Description.Hostname,
      Status: (node) => capitalize(node.Status.State),
      Availability: (node) => capitalize(node.Spec.Availability),
      ManagerStatus: ({ ManagerStatus: status }) =>
        status?.Leader ? "Leader" : capitalize(status?.Reachability ?? ""),
      TLSStatus: (node) => tlsStatus(node, Cluster?.TLSInfo),
      EngineVersion: (node) => node.Description.Engine.EngineVersion,
    },
    headings: { TLSStatus: "TLS STATUS" },
    columns: ["ID", "Hostname", "Status", "Availability", "ManagerStatus", "EngineVersion"],
  };
}
