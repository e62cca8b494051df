import type { VolumeOperation } from "@creel/shared/api/cluster-volumes";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import { type Context, forEachName } from "../../context.ts";
import { ago } from "../../output/format.ts";
import { formatList, type ListOptions, type ListView, listOptions } from "../../output/listing.ts";
import { followOperations, subjectOf } from "./follow.ts";

const view: ListView<VolumeOperation> = {
  fields: {
    Number: ({ ID }) => ID,
    Kind: ({ Kind }) => Kind,
    Subject: subjectOf,
    Started: ({ CreatedAt }) => ago(CreatedAt),
    State: ({ State }) => State,
    Message: ({ Message }) => Message,
  },
  headings: { Subject: "OF" },
  columns: ["Number", "Kind", "Subject", "Started", "State", "Message"],
  quiet: "Number",
};

/** `creel operation ls` */
export function ls(command: Command, bind: Bind): void {
  listOptions(command, { quiet: "print only numbers" }).action(
    bind(async ({ client, print }: Context, o: ListOptions) => {
      for (const line of await formatList(await client.call("GET /creel/operations"), view, o)) print(line);
    }),
  );
  examples(command, "creel operation ls");
}

/** `creel operation wait` */
export function wait(command: Command, bind: Bind): void {
  command.argument("<number...>").action(
    bind(async (context: Context, ids: string[]) => {
      const read = (id: string) => context.client.call("GET /creel/operations/:id", { params: { id } });
      await followOperations(context, await Promise.all(ids.map(read)));
    }),
  );
  examples(command, "creel operation wait $(creel volume move -d db-data node2)");
}

/** `creel operation cancel` */
export function cancel(command: Command, bind: Bind): void {
  command.argument("<number...>").action(
    bind((context: Context, ids: string[]) =>
      forEachName(context, ids, async (id) => {
        await context.client.call("POST /creel/operations/:id/cancel", { params: { id } });
        return id;
      }),
    ),
  );
  examples(command, "creel operation cancel 12");
}
