// The entries of the command tree. A command's module is imported only when it is used, to keep startup fast.
import type { DefineCommand } from "../command.ts";

/** One command: its entry in lists of commands, and the file that defines it. */
export interface CommandEntry {
  name: string;
  summary: string;
  /** Other names, separated by spaces. */
  alias?: string;
  hidden?: boolean;
  /** Its section in the help of its group. */
  heading?: string;
  /** Runs when the arguments match no other command of the group. */
  isDefault?: boolean;
  load(): Promise<DefineCommand>;
}

export interface CommandGroup {
  name: string;
  summary: string;
  commands: (CommandEntry | CommandGroup)[];
  /** Text at the end of its help. */
  footer?: string;
}

export const command = (
  name: string,
  summary: string,
  load: CommandEntry["load"],
  alias?: string,
): CommandEntry => ({
  name,
  summary,
  load,
  ...(alias !== undefined && { alias }),
});

export const nearMiss = (name: string, example: string, advice: string): CommandEntry => ({
  ...command(name, advice, async () => (await import("../commands/near-misses.ts")).instead(example, advice)),
  hidden: true,
});

/** A proxy for a command module: each property is a function that imports the module and returns that export. */
export function lazy<File extends object>(
  load: () => Promise<File>,
): { [K in keyof File]: () => Promise<File[K]> } {
  return new Proxy({} as never, { get: (_, name) => async () => Reflect.get(await load(), name) });
}

export const planned = (load: CommandEntry["load"]) => async () =>
  (await import("../commands/plan/planned.ts")).planOnly(await load());

export const plannable = (load: CommandEntry["load"]) => async () =>
  (await import("../commands/plan/planned.ts")).withDryRun(await load());

/** The old name of a command, which keeps working. */
export const renamed = (name: string, current: string, load: CommandEntry["load"]): CommandEntry => ({
  ...command(name, `alias of creel ${current}`, load),
  heading: "Renamed commands:",
});
