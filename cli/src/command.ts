import type { Command } from "commander";
import type { Context } from "./context.ts";

/** Wraps an action so that it is called with the {@link Context} that the global options select. */
export type Bind = <A extends unknown[]>(
  action: (context: Context, ...args: A) => Promise<void> | void,
) => (...args: A) => Promise<void>;

/** The export of a command module: adds the arguments, options, examples and action to a command. */
export type DefineCommand = (command: Command, bind: Bind) => void;

/** Commands and groups whose definition has not been loaded yet. */
const loaders = new WeakMap<Command, () => Promise<void> | void>();

/** Registers the function that completes a command's definition on first use. */
export function loadLater(command: Command, load: () => Promise<void> | void): void {
  loaders.set(command, load);
}

/** Completes the definition of a command or group, unless that has been done. */
export async function loadCommand(command: Command): Promise<Command> {
  const load = loaders.get(command);
  loaders.delete(command);
  await load?.();
  return command;
}

/** The subcommand with this name or alias. */
export function subcommand(parent: Command, name: string | undefined): Command | undefined {
  return parent.commands.find((child) => [child.name(), ...child.aliases()].includes(name ?? ""));
}

/** A command's name with its parents' names: `creel service ls`. */
export function fullName(command: Command): string {
  return command.parent ? `${fullName(command.parent)} ${command.name()}` : command.name();
}

/** Adds examples below the options in the command's help. Commands below `creel plan` show `creel plan …`. */
export function examples(command: Command, ...lines: string[]): Command {
  const planned = [command.parent, command.parent?.parent].some((parent) => parent?.name() === "plan");
  const shown = lines.map((line) => `  ${planned ? line.replace(/^creel (plan )?/, "creel plan ") : line}`);
  return command.addHelpText("after", `\nExamples:\n${shown.join("\n")}`);
}
