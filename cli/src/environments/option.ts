import type { Command } from "commander";

/** Adds `-e` and `--preview`. Where `-e` is a container's variable, as in docker compose, there is only `--environment`. */
export function environmentOption(command: Command): Command {
  const isTaken = command.options.some(({ short }) => short === "-e");
  return command
    .option(
      `${isTaken ? "" : "-e, "}--environment <name>`,
      "environment in creel.yaml: its context, stack and files",
    )
    .option("--preview <name>", "preview of this name, such as a branch's, in place of an environment");
}
