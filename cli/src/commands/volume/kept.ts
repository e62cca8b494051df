import type { KeptCopy } from "@creel/shared/api/cluster-volumes";
import { invalid } from "@creel/shared/errors";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import { type Context, forEachName } from "../../context.ts";
import { ago, humanSize } from "../../output/format.ts";
import { formatList, type ListOptions, type ListView, listOptions } from "../../output/listing.ts";

const REASONS: Record<KeptCopy["Reason"], string> = {
  replaced: "set aside by a restore, move or down -v",
  left: "left on its former node",
  dropped: "dropped by its service or stack",
  later: "later than the volume in use",
  forgotten: "used by a service that the managers have forgotten",
  abandoned: "standby copy without an original",
  newer: "standby copy that may be newer",
  unrelated: "standby copy of other data",
  shrunk: "standby copy from before a shrink",
  emptied: "standby copy from before an empty start",
};

const view: ListView<KeptCopy> = {
  fields: {
    ID: ({ ID }) => ID,
    Of: ({ Of }) => Of.join(","),
    Node: ({ Node }) => Node,
    Name: ({ Name }) => Name || "-",
    Reason: ({ Reason }) => REASONS[Reason] ?? Reason,
    Size: ({ Size }) => (Size < 0 ? "-" : humanSize(Size)),
    Age: ({ Time }) => ago(Time),
    Expires: ({ Expires }) => Expires?.slice(0, 10) ?? "-",
  },
  headings: { Of: "COPY OF", Age: "DATA FROM" },
  columns: ["ID", "Of", "Node", "Name", "Reason", "Size", "Age", "Expires"],
  quiet: "ID",
};

/** `creel volume kept` */
export function kept(command: Command, bind: Bind): void {
  listOptions(command, { trunc: false, quiet: "print only IDs" })
    .option("--remove <id...>", "remove these copies")
    .option("--force", "also remove a copy whose original is unavailable or has returned to older data")
    .action(
      bind(async (context: Context, o: ListOptions & { remove?: string[]; force?: boolean }) => {
        const { client, print } = context;
        if (o.remove)
          return await forEachName(context, o.remove, async (id) => {
            await client.call("DELETE /creel/kept-copies/:id", { params: { id }, query: { force: o.force } });
            return id;
          });
        if (o.force) throw invalid("--force needs --remove");
        for (const line of await formatList(await client.call("GET /creel/kept-copies"), view, o))
          print(line);
      }),
    );
  examples(command, "creel volume kept", "creel volume kept --remove 4f2a91c07be3");
}
