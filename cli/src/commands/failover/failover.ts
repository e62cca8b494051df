import type { FailoverStatus } from "@creel/shared/api/failover";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { formatList, type ListOptions, type ListView, listOptions } from "../../output/listing.ts";
import { type FollowOptions, followOperations, followOptions } from "../operation/follow.ts";

const view: ListView<FailoverStatus> = {
  fields: {
    Service: ({ Service }) => Service,
    Node: ({ Node }) => Node,
    Volumes: ({ Volumes }) => Volumes.join(", "),
    MaxLoss: ({ MaxLossSeconds: seconds }) => (seconds % 60 === 0 ? `${seconds / 60}m` : `${seconds}s`),
    State: ({ State }) => State,
    Message: ({ Message }) => Message,
  },
  columns: ["Service", "Node", "Volumes", "MaxLoss", "State", "Message"],
  quiet: "Service",
};

/** `creel failover ls` */
export function ls(command: Command, bind: Bind): void {
  listOptions(command, { quiet: "print only service names" }).action(
    bind(async ({ client, print }: Context, o: ListOptions) => {
      for (const line of await formatList(await client.call("GET /creel/failover"), view, o)) print(line);
    }),
  );
  examples(command, "creel failover ls");
}

/** `creel failover ack` */
export function ack(command: Command, bind: Bind): void {
  command.argument("[name]", "full service name, as shown by creel status (default: all)").action(
    bind(async ({ client, print }: Context, service: string | undefined) => {
      const { Services } = await client.call("POST /creel/failover/acknowledge", { query: { service } });
      for (const name of Services) print(name);
    }),
  );
  examples(command, "creel failover ack shop_db");
}

/** `creel failover promote` */
export function promote(command: Command, bind: Bind): void {
  followOptions(command)
    .argument("<name>", "full name of the service, or of one of its volumes")
    .option("--accept-loss", "use the standby copy as it is if no last copy can be made")
    .action(
      bind(async (context: Context, name: string, o: FollowOptions & { acceptLoss?: boolean }) => {
        const query = { name, acceptLoss: o.acceptLoss };
        const { Operations } = await context.client.call("POST /creel/failover/promote", { query });
        await followOperations(context, Operations, o);
      }),
    );
  examples(command, "creel failover promote shop_db", "creel failover promote shop_db --accept-loss");
}
