import type { DiskUsage } from "@creel/shared/api/system";
import { ago, humanSize, shortId } from "../../output/format.ts";
import { formatList, formatObject, type ListOptions } from "../../output/listing.ts";
import { splitTag } from "../image/name.ts";

type Row = Record<string, string>;

const size = (bytes: number | undefined): string =>
  bytes === undefined || bytes < 0 ? "N/A" : humanSize(bytes);

/** The rows of each section, with the field names of Docker's `--format` templates. */
function rowsOf({
  Images,
  Containers,
  Volumes,
  BuildCache,
}: DiskUsage): Record<keyof typeof SECTIONS, Row[]> {
  return {
    Images: (Images ?? []).map((image) => {
      const { repo, tag } = splitTag(image.RepoTags?.[0] ?? "<none>");
      const shared = Math.max(0, image.SharedSize ?? 0);
      return {
        Repository: repo,
        Tag: tag ?? "<none>",
        ID: shortId(image.Id),
        CreatedSince: ago(image.Created),
        Size: size(image.Size),
        SharedSize: size(shared),
        UniqueSize: size(image.Size - shared),
        Containers: String((Containers ?? []).filter(({ ImageID }) => ImageID === image.Id).length),
      };
    }),
    Containers: (Containers ?? []).map((container) => ({
      ID: shortId(container.Id),
      Image: container.Image,
      LocalVolumes: String((container.Mounts ?? []).filter(({ Name }) => Name).length),
      Size: size(container.SizeRw ?? 0),
      RunningFor: ago(container.Created),
      Status: container.Status,
      Names: container.Names.map((name) => name.slice(1)).join(","),
    })),
    Volumes: (Volumes ?? []).map(({ Name, UsageData }) => ({
      Name,
      Links: String(UsageData?.RefCount ?? "N/A"),
      Size: size(UsageData?.Size),
    })),
    BuildCache: (BuildCache ?? []).map((entry) => ({
      ID: shortId(entry.ID),
      CacheType: entry.Type,
      Size: size(entry.Size),
      CreatedSince: ago(entry.CreatedAt),
      LastUsedSince: entry.LastUsedAt ? ago(entry.LastUsedAt) : "",
      UsageCount: String(entry.UsageCount),
      Shared: String(entry.Shared),
    })),
  };
}

/** Each section's title and columns. */
const SECTIONS = {
  Images: {
    title: "Images space usage:",
    headings: {
      Repository: "REPOSITORY",
      Tag: "TAG",
      ID: "IMAGE ID",
      CreatedSince: "CREATED",
      Size: "SIZE",
      SharedSize: "SHARED SIZE",
      UniqueSize: "UNIQUE SIZE",
      Containers: "CONTAINERS",
    },
  },
  Containers: {
    title: "Containers space usage:",
    headings: {
      ID: "CONTAINER ID",
      Image: "IMAGE",
      LocalVolumes: "LOCAL VOLUMES",
      Size: "SIZE",
      RunningFor: "CREATED",
      Status: "STATUS",
      Names: "NAMES",
    },
  },
  Volumes: {
    title: "Local Volumes space usage:",
    headings: { Name: "VOLUME NAME", Links: "LINKS", Size: "SIZE" },
  },
  BuildCache: {
    title: "Build cache usage:",
    headings: {
      ID: "CACHE ID",
      CacheType: "CACHE TYPE",
      Size: "SIZE",
      CreatedSince: "CREATED",
      LastUsedSince: "LAST USED",
      UsageCount: "USAGE",
      Shared: "SHARED",
    },
  },
};

/** The output of `creel system df --verbose`. A template gets all sections at once, as docker's does. */
export async function detailLines(usage: DiskUsage, { format }: ListOptions): Promise<string[]> {
  const rows = rowsOf(usage);
  if (format !== undefined && format !== "table") return [await formatObject(rows, format)];
  const sections: string[][] = [];
  for (const [kind, { title, headings }] of Object.entries(SECTIONS)) {
    const columns = Object.keys(headings);
    const fields = Object.fromEntries(columns.map((name) => [name, (row: Row) => row[name]]));
    const table = await formatList(rows[kind as keyof typeof SECTIONS], { fields, headings, columns }, {});
    sections.push([title, "", ...table, ""]);
  }
  return sections.flat().slice(0, -1);
}
