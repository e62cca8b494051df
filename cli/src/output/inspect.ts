import { invalid } from "@creel/shared/errors";
import type { Command } from "commander";
import type { Bind } from "../command.ts";
import type { Context } from "../context.ts";
import { Exit } from "../error.ts";
import { pretty } from "./pretty.ts";

export interface InspectOptions {
  format?: string;
  pretty?: boolean;
}

/** Adds the options of `inspect` to a command. */
export function inspectOptions(command: Command): Command {
  return command
    .option("-f, --format <format>", "output format: json or a Go template")
    .option("--pretty", "print readable text instead of JSON");
}

/** Prints the object of each name. Names that are not found are reported after that, and set the exit status to 1. */
export async function inspectEach(
  { print, warn }: Context,
  names: string[],
  o: InspectOptions,
  find: (name: string) => Promise<unknown>,
): Promise<void> {
  if (o.pretty && o.format !== undefined) throw invalid("--format and --pretty cannot be used together");
  const { json, template } = await import("@creel/shared/template");
  const render = o.format === undefined || o.format === "json" ? undefined : template(o.format);
  const found: unknown[] = [];
  const errors: string[] = [];
  for (const name of names) {
    try {
      found.push(await find(name));
    } catch (error) {
      errors.push((error as Error).message);
    }
  }
  if (o.pretty) print(found.map((each) => pretty(each as object).join("\n")).join("\n\n"));
  // Files and pipes get unescaped output, which may be a config's data.
  else if (render && !process.stdout.isTTY)
    for (const each of found) process.stdout.write(`${render(each)}\n`);
  else if (render) for (const each of found) print(render(each));
  else print(o.format === "json" ? json(found) : JSON.stringify(found, undefined, 4));
  for (const error of errors) warn(`Error: ${error}`);
  if (errors.length > 0) throw new Exit(1);
}

/** Defines an inspect command that prints the result of `find` for each argument. */
export function defineInspect(
  command: Command,
  bind: Bind,
  argument: string,
  find: (context: Context, name: string, o: InspectOptions) => Promise<unknown>,
): void {
  inspectOptions(command.argument(argument)).action(
    bind((context: Context, names: string[], o: InspectOptions) =>
      inspectEach(context, names, o, (name) => find(context, name, o)),
    ),
  );
}
