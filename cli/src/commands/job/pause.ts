import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { wholeSeconds } from "../../output/format.ts";

/** `creel job pause` */
export function pause(command: Command, bind: Bind): void {
  command.argument("<job...>").action(
    bind(async ({ client, print }: Context, ids: string[]) => {
      for (const id of ids) {
        await client.call("POST /creel/jobs/:id/pause", { params: { id } });
        print(`${id} is paused: resume its schedule with creel job resume ${id}`);
      }
    }),
  );
  examples(command, "creel job pause report");
}

/** `creel job resume` */
export function resume(command: Command, bind: Bind): void {
  command.argument("<job...>").action(
    bind(async ({ client, print }: Context, ids: string[]) => {
      for (const id of ids) {
        await client.call("POST /creel/jobs/:id/resume", { params: { id } });
        const { NextRun } = await client.call("GET /creel/jobs/:id", { params: { id } });
        print(NextRun ? `${id} runs next at ${wholeSeconds(NextRun)}` : `${id} is not paused`);
      }
    }),
  );
  examples(command, "creel job resume report");
}
