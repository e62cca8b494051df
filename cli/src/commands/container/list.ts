import type { ContainerEntry } from "@creel/shared/api/containers";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { filterOption, filterQuery } from "../../options/filters.ts";
import { parseWholeNumber } from "../../options/values.ts";
import { ago, dockerTime, humanSize, shortId } from "../../output/format.ts";
import {
  formatList,
  type ListOptions,
  type ListView,
  labelFields,
  listOptions,
  shorten,
} from "../../output/listing.ts";
import { mayBeInProject } from "../../project-files.ts";
import { portsText } from "./ports.ts";

interface LsOptions extends ListOptions {
  all?: boolean;
  last?: number;
  latest?: boolean;
  size?: boolean;
  filter?: string[];
}

/** `creel ps` */
export function ls(command: Command, bind: Bind): void {
  listOptions(
    filterOption(command, "id, name, label, status, ancestor, network, volume, exited, before, since"),
  )
    .option("-a, --all", "also show stopped containers")
    .option("-n, --last <n>", "show the n most recently created containers", parseWholeNumber)
    .option("-l, --latest", "show the most recently created container")
    .option("-s, --size", "show sizes")
    .action(bind(listContainers));
  examples(
    command,
    "creel ps -a --filter status=exited",
    "creel ps --format 'table {{.Names}}\\t{{.Status}}\\t{{.Ports}}'",
    "creel rm $(creel ps -aq)",
  );
}

async function listContainers({ client, print, warn }: Context, o: LsOptions): Promise<void> {
  const last = o.latest ? 1 : o.last;
  const containers = await client.call("GET /containers/json", {
    query: {
      all: o.all || last !== undefined,
      limit: last,
      size: o.size,
      ...filterQuery(o.filter),
    },
  });
  for (const line of await formatList(containers, view(o), o)) print(line);
  if (o.quiet || o.format || o.filter || !mayBeInProject()) return;
  if ((await import("../../environments/current-project.ts")).isInProject())
    warn("These are the containers on one node. For this project on all nodes, use creel compose ps");
}

function view(o: LsOptions): ListView<ContainerEntry> {
  const names = (container: ContainerEntry) =>
    container.Names.map((name) => name.replace(/^\//, "")).join(",");
  return {
    fields: {
      ID: (container) => (o.trunc === false ? container.Id : shortId(container.Id)),
      Names: names,
      Image: (container) => {
        if (o.trunc === false) return container.Image;
        return container.Image === container.ImageID
          ? shortId(container.Image)
          : container.Image.replace(/(?<=:[\w.-]+)@sha256:.*/, "");
      },
      Command: (container) => `"${shorten(container.Command, 20, o)}"`,
      CreatedAt: (container) => dockerTime(container.Created),
      RunningFor: (container) => ago(container.Created),
      Ports: (container) => portsText(container.Ports),
      State: (container) => container.State,
      Status: (container) => container.Status,
      Size: (container) =>
        container.SizeRw === undefined && container.SizeRootFs === undefined
          ? "0B"
          : `${humanSize(container.SizeRw ?? 0)}${container.SizeRootFs ? ` (virtual ${humanSize(container.SizeRootFs)})` : ""}`,
      Mounts: (container) =>
        (container.Mounts ?? []).map((mount) => shorten(mount.Name || mount.Source, 15, o)).join(","),
      Networks: (container) => Object.keys(container.NetworkSettings?.Networks ?? {}).join(","),
      LocalVolumes: (container) => String((container.Mounts ?? []).filter((mount) => mount.Name).length),
      ...labelFields<ContainerEntry>((container) => container.Labels),
    },
    headings: { ID: "CONTAINER ID", RunningFor: "CREATED" },
    columns: [
      "ID",
      "Image",
      "Command",
      "RunningFor",
      "Status",
      "Ports",
      "Names",
      ...(o.size ? ["Size"] : []),
    ],
  };
}
