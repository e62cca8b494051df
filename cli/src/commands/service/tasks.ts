import type { Task } from "@creel/shared/api/tasks";
import { withoutDigest } from "@creel/shared/image-reference";
import type { Command } from "commander";
import type { Context } from "../../context.ts";
import { filterOption, filterQuery } from "../../options/filters.ts";
import { capitalize, humanDuration } from "../../output/format.ts";
import { formatList, type ListOptions, type ListView, listOptions, shorten } from "../../output/listing.ts";
import { compareNatural } from "../../output/natural-order.ts";
import { addressOf } from "../../output/ports.ts";

/** Options of commands that list tasks. */
export interface TaskListOptions extends ListOptions {
  filter?: string[];
  resolve: boolean;
}

/** Adds the options of a list of tasks. */
export function taskListOptions(command: Command): Command {
  return listOptions(filterOption(command, "desired-state, id, label, name, node, service")).option(
    "--no-resolve",
    "print IDs instead of names",
  );
}

type Row = Task & { name: string; shown: string; node: string };

/** Prints tasks as `docker service ps` does: by slot, the newest first, older ones below with ` \_ `. Returns their number. */
export async function printTasks(
  { client, print, warn }: Context,
  apiFilters: Record<string, string[]>,
  o: TaskListOptions,
  isShown: (task: Task) => boolean = () => true,
): Promise<number> {
  const [tasks, services, nodes] = await Promise.all([
    client.call("GET /tasks", { query: filterQuery(o.filter, apiFilters) }),
    o.resolve ? client.call("GET /services") : [],
    o.resolve ? client.call("GET /nodes") : [],
  ]);
  const serviceNames = new Map(services.map((each) => [each.ID, each.Spec.Name]));
  const nodeNames = new Map(nodes.map((each) => [each.ID, each.Description.Hostname]));
  const rows: Row[] = tasks.filter(isShown).map((task) => {
    const name = `${serviceNames.get(task.ServiceID) ?? task.ServiceID}.${task.Slot || task.NodeID}`;
    return {
      ...task,
      name,
      shown: name,
      node: task.NodeID ? (nodeNames.get(task.NodeID) ?? task.NodeID) : "",
    };
  });
  rows.sort((a, b) => compareNatural(a.name, b.name) || (a.CreatedAt < b.CreatedAt ? 1 : -1));
  const isTable = o.format === undefined || /^table(\s|$)/.test(o.format);
  if (isTable) {
    rows.forEach((row, i) => {
      if (row.name === rows[i - 1]?.name) row.shown = ` \\_ ${row.name}`;
    });
  }
  for (const line of await formatList(rows, view(o), o)) print(line);
  const running = new Set(rows.flatMap(({ Status, NodeID }) => (Status.State === "running" ? [NodeID] : [])));
  const silent = nodes.filter(({ ID, Status }) => running.has(ID) && Status.State !== "ready");
  if (isTable && silent.length > 0)
    warn(
      `WARNING: no current report from ${silent
        .map(({ Description }) => Description.Hostname)
        .sort()
        .join(", ")}: tasks there have their last known state`,
    );
  return rows.length;
}

function view(o: ListOptions): ListView<Row> {
  return {
    fields: {
      ID: (task) => (o.trunc === false ? task.ID : task.ID.slice(0, 12)),
      Name: (task) => task.shown,
      Image: (task) =>
        o.trunc === false ? task.Spec.ContainerSpec.Image : withoutDigest(task.Spec.ContainerSpec.Image),
      Node: (task) => task.node,
      DesiredState: (task) => capitalize(task.DesiredState),
      CurrentState: (task) =>
        `${capitalize(task.Status.State)} ${humanDuration(Date.now() - Date.parse(task.Status.Timestamp)).replace(/^[AL]/, (letter) => letter.toLowerCase())} ago`,
      Error: (task) => (task.Status.Err ? `"${shorten(task.Status.Err, 30, o)}"` : ""),
      Ports: (task) =>
        (task.Status.PortStatus?.Ports ?? [])
          .map((port) => `${addressOf(port)}:${port.PublishedPort}->${port.TargetPort}/${port.Protocol}`)
          .join(","),
    },
    columns: ["ID", "Name", "Image", "Node", "DesiredState", "CurrentState", "Error", "Ports"],
  };
}
