import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { formatTable } from "../../output/text-table.ts";
import { locateContainer } from "./locate.ts";

/** `creel top` */
export function top(command: Command, bind: Bind): void {
  command
    .argument("[container]", "container, or a service or task on any node (default: the whole cluster, live)")
    .argument("[ps-options...]", "options of ps (default: -ef)")
    .passThroughOptions()
    .action(
      bind(async (context: Context, name: string | undefined, options: string[]) => {
        if (name === undefined) return await (await import("../top/top.ts")).topOfCluster(context);
        const { client, container } = await locateContainer(context, name, { wakes: false });
        const query = options.length > 0 ? { ps_args: options.join(" ") } : {};
        const found = await client.call("GET /containers/:id/top", { params: { id: container }, query });
        context.print(formatTable([found.Titles, ...(found.Processes ?? [])]));
      }),
    );
  examples(command, "creel top", "creel top web", "creel top web -o pid,rss,args");
}
