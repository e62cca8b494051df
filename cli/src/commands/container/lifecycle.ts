import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import { type Context, forEachName } from "../../context.ts";
import { parseInteger } from "../../options/values.ts";
import { definePrune } from "../prune.ts";

const containerArguments = (command: Command) => command.argument("<container...>");

type Action = "stop" | "restart" | "kill" | "pause" | "unpause";

/** How to stop a container. */
export interface StopOptions {
  time?: number;
  timeout?: number;
  signal?: string;
}

/** Sends one request for each container, and prints its name. */
export function sendToEach(context: Context, action: Action, names: string[], o: StopOptions): Promise<void> {
  return forEachName(context, names, async (id) => {
    const query = { t: o.time ?? o.timeout, signal: o.signal };
    // The cast is safe: the other actions accept a subset of the query of "stop".
    await context.client.call(`POST /containers/:id/${action as "stop"}`, { params: { id }, query });
    return id;
  });
}

function defineAction(command: Command, bind: Bind, action: Action): Command {
  return containerArguments(command).action(
    bind((context: Context, names: string[], o: StopOptions) => sendToEach(context, action, names, o)),
  );
}

/** Adds the options that `stop` and `restart` share. */
export function stopOptions(command: Command): Command {
  return command
    .option(
      "-t, --timeout <seconds>",
      "seconds to wait before killing the container; -1 for no limit",
      parseInteger,
    )
    .option("--time <seconds>", "same as --timeout", parseInteger)
    .option("-s, --signal <signal>", "signal to send instead of the container's stop signal");
}

export function stop(command: Command, bind: Bind): void {
  examples(stopOptions(defineAction(command, bind, "stop")), "creel stop web", "creel stop -t 60 db");
}

export function pause(command: Command, bind: Bind): void {
  examples(defineAction(command, bind, "pause"), "creel pause web");
}
export function unpause(command: Command, bind: Bind): void {
  examples(defineAction(command, bind, "unpause"), "creel unpause web");
}

export function rename(command: Command, bind: Bind): void {
  command
    .argument("<container>")
    .argument("<name>")
    .action(
      bind(async ({ client }: Context, container: string, name: string) => {
        await client.call("POST /containers/:id/rename", { params: { id: container }, query: { name } });
      }),
    );
  examples(command, "creel rename web web-old");
}

export function rm(command: Command, bind: Bind): void {
  containerArguments(command)
    .option("-f, --force", "kill running containers first")
    .option("-v, --volumes", "also remove anonymous volumes")
    .option("-l, --link", "remove the specified link, such as /web/db, instead of a container")
    .action(
      bind((context: Context, names: string[], o: { force?: boolean; volumes?: boolean; link?: boolean }) =>
        forEachName(context, names, async (name) => {
          await context.client.call("DELETE /containers/:id", {
            params: { id: name },
            query: { force: o.force, v: o.volumes, link: o.link },
          });
          return name;
        }),
      ),
    );
  examples(command, "creel rm web", "creel rm -f $(creel ps -aq --filter label=test)");
}

export function wait(command: Command, bind: Bind): void {
  containerArguments(command).action(
    bind((context: Context, names: string[]) =>
      forEachName(context, names, async (name) => {
        return String(
          (await context.client.call("POST /containers/:id/wait", { params: { id: name } })).StatusCode,
        );
      }),
    ),
  );
  examples(command, "creel wait job");
}

export function prune(command: Command, bind: Bind): void {
  definePrune(command, bind, {
    route: "POST /containers/prune",
    warning: "This removes all stopped containers.",
    filters: "label, until",
    removed: (reply) => reply.ContainersDeleted,
  });
}
