import type { BuildCacheEntry } from "@creel/shared/api/images";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { filterOption, filterQuery } from "../../options/filters.ts";
import { parseSize } from "../../options/values.ts";
import { ago, humanSize } from "../../output/format.ts";
import { formatList, type ListOptions, type ListView, listOptions } from "../../output/listing.ts";
import { confirm } from "../../prompt.ts";

/** `creel builder du` */
export function du(command: Command, bind: Bind): void {
  listOptions(command).action(
    bind(async ({ client, print }: Context, o: ListOptions) => {
      const { BuildCache } = await client.call("GET /system/df");
      const entries = (BuildCache ?? []).sort((a, b) => b.Size - a.Size);
      for (const line of await formatList(entries, view(o), o)) print(line);
    }),
  );
  examples(command, "creel builder du", "creel builder du --format '{{.ID}} {{.Description}}'");
}

interface PruneOptions {
  all?: boolean;
  force?: boolean;
  filter?: string[];
  keepStorage?: number;
}

/** `creel builder prune` */
export function prune(command: Command, bind: Bind): void {
  filterOption(command, "until, id, type, description, inuse, shared, private", "--filter <filter>")
    .option("-a, --all", "include cache entries shared with images")
    .option("-f, --force", "do not ask for confirmation")
    .option("--keep-storage <bytes>", "keep the most recently used data up to this size", parseSize)
    .action(
      bind(async ({ client, print }: Context, o: PruneOptions) => {
        if (!o.force && !(await confirm("This removes the build cache: later builds run all steps again.")))
          return;
        const query = { all: o.all, "keep-storage": o.keepStorage, ...filterQuery(o.filter) };
        const reply = await client.call("POST /build/prune", { query });
        for (const id of reply.CachesDeleted ?? []) print(id);
        print(`Total reclaimed space: ${humanSize(reply.SpaceReclaimed)}`);
      }),
    );
  examples(
    command,
    "creel builder prune -f",
    "creel builder prune -af --filter until=48h --keep-storage 10g",
  );
}

function view(o: ListOptions): ListView<BuildCacheEntry> {
  return {
    fields: {
      ID: (entry) => (o.trunc === false ? entry.ID : entry.ID.slice(0, 12)),
      Type: (entry) => entry.Type,
      Description: (entry) => entry.Description,
      Size: (entry) => humanSize(entry.Size),
      Reclaimable: (entry) => !entry.InUse,
      Shared: (entry) => entry.Shared,
      CreatedSince: (entry) => ago(entry.CreatedAt),
      LastUsedSince: (entry) => (entry.LastUsedAt ? ago(entry.LastUsedAt) : ""),
      UsageCount: (entry) => entry.UsageCount,
    },
    headings: { CreatedSince: "CREATED", LastUsedSince: "LAST USED", UsageCount: "USAGE" },
    columns: ["ID", "Description", "Size", "Reclaimable", "LastUsedSince"],
  };
}
