import type { VolumeOperation } from "@creel/shared/api/cluster-volumes";
import type { Procedure } from "@creel/shared/api/procedures";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import { type Context, forEachName } from "../../context.ts";
import { ago } from "../../output/format.ts";
import { formatList, type ListOptions, type ListView, listOptions } from "../../output/listing.ts";
import { followOperations, subjectOf } from "./follow.ts";
import { followProcedure, requireSuccess } from "./procedures.ts";

/** Operations on volumes have plain numbers; removals, drains and retirements have ids such as `drain-3`. */
const isVolumeOperationId = (id: string): boolean => !id.includes("-");

const view: ListView<VolumeOperation | Procedure> = {
  fields: {
    Number: ({ ID }) => ID,
    Kind: ({ Kind }) => Kind,
    Subject: (each) => ("Subject" in each ? each.Subject : subjectOf(each)),
    Started: ({ CreatedAt }) => ago(CreatedAt),
    State: ({ State }) => State,
    Message: ({ Message }) => Message,
  },

  columns: ["Number", "Kind", "Subject", "Started", "State", "Message"],
  quiet: "Number",
};

/** `creel operation ls` */
export function ls(command: Command, bind: Bind): void {
  listOptions(command, { quiet: "print only operation numbers" }).action(
    bind(async ({ client, print }: Context, o: ListOptions) => {
      const [operations, procedures] = await Promise.all([
        client.call("GET /creel/operations"),
        client.call("GET /creel/procedures"),
      ]);
      const all = [...operations, ...procedures].sort(
        (a, b) => Date.parse(b.CreatedAt) - Date.parse(a.CreatedAt),
      );
      for (const line of await formatList(all, view, o)) print(line);
    }),
  );
  examples(command, "creel operation ls");
}

/** `creel operation wait` */
export function wait(command: Command, bind: Bind): void {
  command.argument("<number...>").action(
    bind(async (context: Context, ids: string[]) => {
      const read = (id: string) => context.client.call("GET /creel/operations/:id", { params: { id } });
      await followOperations(context, await Promise.all(ids.filter(isVolumeOperationId).map(read)));
      await forEachName(
        context,
        ids.filter((id) => !isVolumeOperationId(id)),
        async (id) => {
          const procedure = await context.client.call("GET /creel/procedures/:id", { params: { id } });
          requireSuccess(await followProcedure(context, procedure));
          return `${procedure.Subject}: the ${procedure.Kind} is complete`;
        },
      );
    }),
  );
  examples(command, "creel operation wait $(creel volume move -d db-data node2)");
}

/** `creel operation cancel` */
export function cancel(command: Command, bind: Bind): void {
  command.argument("<number...>").action(
    bind((context: Context, ids: string[]) =>
      forEachName(context, ids, async (id) => {
        await context.client.call(
          `POST /creel/${isVolumeOperationId(id) ? "operations" : "procedures"}/:id/cancel`,
          {
            params: { id },
          },
        );
        return id;
      }),
    ),
  );
  examples(command, "creel operation cancel 12", "creel operation cancel drain-3");
}
