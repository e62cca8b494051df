import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { collect } from "../../options/values.ts";
import { type ExecOptions, execIn } from "../container/exec.ts";
import { type FileOptions, projectOf, projectOptions } from "./files.ts";
import { runningTask } from "./objects.ts";

/** Options of a command that runs in a service's container. */
export type CommandOptions = FileOptions & Pick<ExecOptions, "env" | "user" | "workdir"> & { TTY: boolean };

/** Adds the options that `stack exec` and `stack run` share. As with docker compose, input and a terminal are the default. */
export function commandOptions(command: Command): Command {
  return projectOptions(command.option("-e, --env <name=value>", "environment variable", collect))
    .passThroughOptions()
    .option("-u, --user <user>", "user and optional group, by name or id")
    .option("-w, --workdir <dir>", "working directory")
    .option("-T, --no-TTY", "allocate no terminal, although this is one")
    .option("-i, --interactive", "forward standard input (the default)")
    .option("-t, --tty", "allocate a terminal if this is one (the default)");
}

/** Whether the command gets a terminal. */
export const hasTerminal = (o: CommandOptions): boolean =>
  o.TTY && Boolean(process.stdin.isTTY && process.stdout.isTTY);

/** `creel stack exec` */
export function exec(command: Command, bind: Bind): void {
  commandOptions(
    command
      .argument("<service>", "by its name in the compose file; web.2 for a certain task")
      .argument("<command...>"),
  ).action(
    bind(async (context: Context, name: string, words: string[], o: CommandOptions) => {
      const { client, container } = await runningTask(context.client, await projectOf(context, o), name, {
        orOneOff: true,
      });
      const { env, user, workdir } = o;
      await execIn(context, client, container, words, {
        env,
        user,
        workdir,
        interactive: true,
        tty: hasTerminal(o),
      });
    }),
  );
  examples(command, "creel stack exec db psql -U app", "creel stack exec -p shop web.2 sh");
}
