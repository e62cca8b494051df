import type { HistoryEntry, ImageEntry } from "@creel/shared/api/images";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { filterOption, filterQuery } from "../../options/filters.ts";
import { ago, dockerTime, humanSize, shortId } from "../../output/format.ts";
import { formatList, type ListOptions, type ListView, listOptions, shorten } from "../../output/listing.ts";
import { splitTag } from "./name.ts";

type Row = ImageEntry & { repo: string; tag: string; digest: string };
interface LsOptions extends ListOptions {
  all?: boolean;
  digests?: boolean;
  filter?: string[];
}

/** `creel images` */
export function ls(command: Command, bind: Bind): void {
  listOptions(
    filterOption(command.argument("[repository]"), "dangling, label, reference, before, since, until"),
  )
    .option("-a, --all", "also show intermediate images")
    .option("--digests", "show digests")
    .action(
      bind(async ({ client, print }: Context, repository: string | undefined, o: LsOptions) => {
        const query = filterQuery(o.filter, repository === undefined ? {} : { reference: [repository] });
        const images = await client.call("GET /images/json", { query: { all: o.all, ...query } });
        const rows = images
          .sort((a, b) => b.Created - a.Created)
          .flatMap(o.quiet && !o.format ? unnamedRow : namedRows);
        for (const line of await formatList(rows, view(o), o)) print(line);
      }),
    );
  examples(
    command,
    "creel images",
    "creel images --filter dangling=true -q",
    "creel images --format '{{.Repository}}:{{.Tag}} {{.Size}}'",
  );
}

function unnamedRow(image: ImageEntry): Row[] {
  return [{ ...image, repo: "<none>", tag: "<none>", digest: "<none>" }];
}

function namedRows(image: ImageEntry): Row[] {
  const digest = image.RepoDigests?.[0]?.split("@")[1] ?? "<none>";
  const names = image.RepoTags?.filter((name) => name !== "<none>:<none>") ?? [];
  if (names.length === 0) {
    const repo = image.RepoDigests?.[0]?.split("@")[0] ?? "<none>";
    return [{ ...image, repo, tag: "<none>", digest }];
  }
  return names.map((name) => {
    const { repo, tag } = splitTag(name);
    return { ...image, repo, tag: tag ?? "<none>", digest };
  });
}

function view(o: LsOptions): ListView<Row> {
  return {
    fields: {
      ID: (image) => (o.trunc === false ? image.Id : shortId(image.Id)),
      Repository: (image) => image.repo,
      Tag: (image) => image.tag,
      Digest: (image) => image.digest,
      CreatedSince: (image) => ago(image.Created),
      CreatedAt: (image) => dockerTime(image.Created),
      Size: (image) => humanSize(image.Size),
      VirtualSize: (image) => humanSize(image.Size),
      Containers: (image) =>
        image.Containers === undefined || image.Containers < 0 ? "N/A" : String(image.Containers),
    },
    headings: { ID: "IMAGE ID", CreatedSince: "CREATED" },
    columns: ["Repository", "Tag", ...(o.digests ? ["Digest"] : []), "ID", "CreatedSince", "Size"],
  };
}

/** `creel history` */
export function history(command: Command, bind: Bind): void {
  listOptions(command.argument("<image>"))
    .option("-H, --human", "print human-readable sizes and dates (the default)")
    .option("--platform <platform>", "fail unless the image is for this platform: OS/ARCH[/VARIANT]")
    .action(
      bind(
        async (
          { client, print }: Context,
          name: string,
          o: ListOptions & { human?: boolean; platform?: string },
        ) => {
          const layers = await client.call("GET /images/*name/history", {
            params: { name },
            query: { platform: o.platform },
          });
          const id = (text: string) => (o.trunc === false ? text : shortId(text));
          const time = (image: HistoryEntry) => new Date(image.Created * 1000).toISOString();
          const view: ListView<HistoryEntry> = {
            fields: {
              ID: (image) => id(image.Id),
              CreatedSince: (image) => (o.human === false ? time(image) : ago(image.Created)),
              CreatedAt: time,
              CreatedBy: (image) => shorten(image.CreatedBy.replaceAll("\t", " "), 45, o),
              Size: (image) => (o.human === false ? String(image.Size) : humanSize(image.Size)),
              Comment: (image) => image.Comment,
            },
            headings: { ID: "IMAGE", CreatedSince: "CREATED" },
            columns: ["ID", "CreatedSince", "CreatedBy", "Size", "Comment"],
          };
          for (const line of await formatList(layers, view, o)) print(line);
        },
      ),
    );
  examples(command, "creel history --no-trunc whoami");
}
