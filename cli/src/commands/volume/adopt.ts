import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { findNode } from "../node/find.ts";

export function adopt(command: Command, bind: Bind): void {
  command
    .argument("<volume>")
    .argument("<node>")
    .action(
      bind(async (context: Context, name: string, nodeName: string) => {
        const { ID, Description } = await findNode(context, nodeName);
        await context.client.call("POST /creel/volumes/:name/adopt", {
          params: { name },
          body: { Node: ID },
        });
        context.print(
          `Services use volume ${name} of ${Description.Hostname}; if it has none, an empty one is created`,
        );
      }),
    );
  examples(command, "creel volume adopt db-data node2");
}
