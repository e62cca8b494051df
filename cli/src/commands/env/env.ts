import type { EnvVariable } from "@creel/shared/api/stack-env";
import { ENV_NAME } from "@creel/shared/env-placeholders";
import { invalid } from "@creel/shared/errors";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import { withoutEnvComments } from "../../compose/env-file.ts";
import type { Context } from "../../context.ts";
import { ALL_PREVIEWS } from "../../environments/file.ts";
import { environmentOption } from "../../environments/option.ts";
import { inputName, readTextFile } from "../../options/files.ts";
import { ago } from "../../output/format.ts";
import { formatList, type ListOptions, listOptions } from "../../output/listing.ts";
import { prompt } from "../../prompt.ts";
import { author } from "../stack/author.ts";
import { projectOf } from "../stack/files.ts";
import { valueOfStream, valuesOfFile } from "./input.ts";

interface StackOptions {
  project?: string;
}

function stackOptions(command: Command): Command {
  return environmentOption(command).option(
    "-p, --project <name>",
    "stack name (default: the current Compose project)",
  );
}

/** `creel env set` */
export function set(command: Command, bind: Bind): void {
  stackOptions(command.argument("[name...]", "variable name; the value is prompted for or read from stdin"))
    .option("--from-file <file>", "read the named variables, or all, from an env file")
    .action(
      bind(async (context: Context, names: string[], o: StackOptions & { fromFile?: string }) => {
        checkNames(names, o.fromFile);
        const stack = await projectOf(context, o);
        const target =
          context.environment?.name === ALL_PREVIEWS && stack.endsWith("-")
            ? `the previews ${stack}*`
            : `stack ${stack}`;
        const [name = ""] = names;
        const values =
          o.fromFile === undefined
            ? new Map([[name, await readValue(name, target)]])
            : valuesOfFile(inputName(o.fromFile), readTextFile(o.fromFile, withoutEnvComments()), names);
        const body = { Set: [...values].map(([Name, Value]) => ({ Name, Value })), Author: author() };
        await context.client.call("POST /creel/stacks/:name/env", { params: { name: stack }, body });
        context.print(`Set ${[...values.keys()].join(", ")} for ${target}: run creel up to apply`);
        for (const each of Object.keys(context.environment?.variables ?? {}).filter((key) => values.has(key)))
          context.warn(`WARNING: ${each} is also set under variables in creel.yaml, which takes precedence`);
      }),
    );
  examples(
    command,
    "creel env set -e production DATABASE_PASSWORD",
    "openssl rand -hex 32 | creel env set -e staging SESSION_KEY",
    "creel env set -e production --from-file production.env",
    "sops -d production.env | creel env set -e production --from-file -",
  );
}

/** The errors do not echo the argument, because an invalid name may be a secret value. */
function checkNames(names: string[], file: string | undefined): void {
  if (names.some((name) => name.includes("=")) || (file === undefined && names.length !== 1))
    throw invalid(
      "specify one variable name without a value: the value is prompted for or read from stdin, which keeps it out of your shell history",
    );
  if (!names.every((name) => ENV_NAME.test(name)))
    throw invalid(
      "a variable name must have at most 128 letters, digits and underscores, and cannot start with a digit",
    );
}

function readValue(name: string, target: string): Promise<string> {
  return process.stdin.isTTY
    ? prompt(`Value of ${name} for ${target}: `, true)
    : valueOfStream(name, process.stdin);
}

/** `creel env ls` */
export function ls(command: Command, bind: Bind): void {
  listOptions(stackOptions(command), { quiet: "print only names" })
    .option("-a, --all", "list the variables of all stacks, including removed stacks")
    .action(
      bind(async (context: Context, o: StackOptions & ListOptions & { all?: boolean }) => {
        const query = o.all ? {} : { stack: await projectOf(context, o) };
        const found = await context.client.call("GET /creel/env", { query });
        const view = {
          fields: {
            Stack: ({ Stack }: EnvVariable) => Stack,
            Name: ({ Name }: EnvVariable) => Name,
            Updated: ({ UpdatedAt }: EnvVariable) => ago(UpdatedAt),
            UpdatedAt: ({ UpdatedAt }: EnvVariable) => UpdatedAt,
            Author: ({ Author }: EnvVariable) => Author,
          },
          columns: [...(o.all ? ["Stack"] : []), "Name", "Updated", "Author"],
          quiet: "Name",
        };
        for (const line of await formatList(found, view, o)) context.print(line);
      }),
    );
  examples(command, "creel env ls -e production", "creel env ls --all");
}

/** `creel env rm` */
export function rm(command: Command, bind: Bind): void {
  stackOptions(command.argument("<name...>")).action(
    bind(async (context: Context, names: string[], o: StackOptions) => {
      const params = { name: await projectOf(context, o) };
      await context.client.call("POST /creel/stacks/:name/env", { params, body: { Remove: names } });
      for (const name of names) context.print(name);
    }),
  );
  examples(command, "creel env rm -e production DATABASE_PASSWORD");
}
