import type { DiskUsage } from "@creel/shared/api/system";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { humanSize } from "../../output/format.ts";
import { formatList, type ListOptions, type ListView } from "../../output/listing.ts";
import { detailLines } from "./df-details.ts";

interface Row {
  type: string;
  total?: number;
  active?: number;
  size: number;
  reclaimable: number;
}

/** `creel system df` */
export function df(command: Command, bind: Bind): void {
  command
    .option("--format <format>", "output format: table, table TEMPLATE, json, or a Go template")
    .option("-v, --verbose", "list each image, container, volume and build cache entry")
    .action(
      bind(async ({ client, print }: Context, o: ListOptions & { verbose?: boolean }) => {
        const usage = await client.call("GET /system/df", { query: { ownFiles: !o.verbose && !o.format } });
        for (const line of await (o.verbose ? detailLines(usage, o) : formatList(rows(usage), view, o)))
          print(line);
      }),
    );
  examples(command, "creel system df", "creel system df -v");
}

function rows(usage: DiskUsage): Row[] {
  const containers = usage.Containers ?? [];
  const images = usage.Images ?? [];
  const volumes = usage.Volumes ?? [];
  const used = new Set(containers.map(({ ImageID }) => ImageID));
  const sum = <T>(items: T[], measure: (item: T) => number) =>
    items.reduce((total, item) => total + measure(item), 0);
  const running = containers.filter(({ State }) => State === "running" || State === "paused");
  const inUse = images.filter((image) => used.has(image.Id));
  const mounted = volumes.filter((volume) => (volume.UsageData?.RefCount ?? 0) > 0);
  // Cache entries shared with an image are already counted under Images.
  const cache = (usage.BuildCache ?? []).map((entry) => ({ ...entry, Size: entry.Shared ? 0 : entry.Size }));
  const usedCache = cache.filter(({ InUse }) => InUse);
  const size = (volume: (typeof volumes)[number]) => Math.max(0, volume.UsageData?.Size ?? 0);
  const exclusiveSize = (image: (typeof images)[number]) => image.Size - Math.max(0, image.SharedSize ?? 0);
  const writableSize = (container: (typeof containers)[number]) => container.SizeRw ?? 0;
  return [
    {
      type: "Images",
      total: images.length,
      active: inUse.length,
      size: usage.LayersSize,
      reclaimable: usage.ImagesReclaimable ?? Math.max(0, usage.LayersSize - sum(inUse, exclusiveSize)),
    },
    {
      type: "Containers",
      total: containers.length,
      active: running.length,
      size: sum(containers, writableSize),
      reclaimable: sum(containers, writableSize) - sum(running, writableSize),
    },
    {
      type: "Local Volumes",
      total: volumes.length,
      active: mounted.length,
      size: sum(volumes, size),
      reclaimable: sum(volumes, size) - sum(mounted, size),
    },
    {
      type: "Build Cache",
      total: cache.length,
      active: usedCache.length,
      size: sum(cache, ({ Size }) => Size),
      reclaimable: sum(cache, ({ Size }) => Size) - sum(usedCache, ({ Size }) => Size),
    },
    ...Object.entries(usage.OwnFiles ?? {}).map(([kind, bytes]) => ({
      type: kind.replace(/\B[A-Z]/, " $&"),
      size: bytes,
      reclaimable: 0,
    })),
  ];
}

const view: ListView<Row> = {
  fields: {
    Type: (row) => row.type,
    TotalCount: (row) => String(row.total ?? "-"),
    Active: (row) => String(row.active ?? "-"),
    Size: (row) => humanSize(row.size),
    Reclaimable: (row) =>
      `${humanSize(row.reclaimable)}${row.size > 0 ? ` (${Math.floor((100 * row.reclaimable) / row.size)}%)` : ""}`,
  },
  headings: { TotalCount: "TOTAL" },
  columns: ["Type", "TotalCount", "Active", "Size", "Reclaimable"],
};
