import { isFolder } from "@creel/shared/volume-mounts";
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
        if (isFolder(name))
          return context.print(`Services now use ${name} on ${Description.Hostname} as it is`);
        context.print(
          `Services now use volume ${name} on ${Description.Hostname}; if it does not exist, an empty one is created`,
        );
        const volumes = await context.client.call("GET /creel/volumes");
        const here = volumes.filter(({ NodeID, Services }) => NodeID === ID && Services.length > 0);
        const users = here.find(({ Name }) => Name === name)?.Services ?? [];
        for (const { Name, Node, Services } of volumes)
          if (Services.some((each) => users.includes(each)) && !here.some((each) => each.Name === Name))
            context.warn(
              `the same service uses ${Name} on ${Node}: a task that needs both waits until they are on one node`,
            );
      }),
    );
  examples(command, "creel volume adopt db-data node2", "creel volume adopt /mnt/data node2");
}
