import { invalid } from "@creel/shared/errors";
import { STACK_LABEL } from "@creel/shared/stack";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { environmentOption } from "../../environments/option.ts";
import { filterOption, filterQuery } from "../../options/filters.ts";
import { formatList, type ListOptions, listOptions } from "../../output/listing.ts";
import { compareNatural } from "../../output/natural-order.ts";
import { serviceView } from "../service/list.ts";
import { printTasks, type TaskListOptions, taskListOptions } from "../service/tasks.ts";
import { projectOf } from "./files.ts";

interface StackOptions {
  project?: string;
}

/** Docker's client takes the stack as an argument, and docker compose as an option. */
function stackOptions(command: Command): Command {
  return environmentOption(command)
    .argument("[stack]", "stack name (default: the current Compose project)")
    .option("-p, --project <name>", "stack name, instead of the argument; also --project-name");
}

function chosenStack(
  context: Context,
  stack: string | undefined,
  { project = stack }: StackOptions,
): Promise<string> {
  if (stack !== undefined && stack !== project)
    throw invalid(`specify only one stack: ${project} or ${stack}`);
  return projectOf(context, { project });
}

export function ls(command: Command, bind: Bind): void {
  listOptions(command, { trunc: false, quiet: "print only names" }).action(
    bind(async ({ client, print }: Context, o: ListOptions) => {
      const services = await client.call("GET /services", {
        query: { filters: JSON.stringify({ label: [STACK_LABEL] }) },
      });
      const counts = new Map<string, number>();
      for (const { Spec } of services) {
        const name = Spec.Labels?.[STACK_LABEL] ?? "";
        counts.set(name, (counts.get(name) ?? 0) + 1);
      }
      const stacks = [...counts].sort(([a], [b]) => compareNatural(a, b));
      const lines = await formatList(
        stacks,
        {
          fields: { Name: ([name]) => name, Services: ([, count]) => count },
          columns: ["Name", "Services"],
          quiet: "Name",
        },
        o,
      );
      for (const line of lines) print(line);
    }),
  );
  examples(command, "creel stack ls", "creel stack ls --format json");
}

export function services(command: Command, bind: Bind): void {
  listOptions(filterOption(stackOptions(command), "id, label, mode, name")).action(
    bind(
      async (
        context: Context,
        stack: string | undefined,
        o: ListOptions & StackOptions & { filter?: string[] },
      ) => {
        const { client, print, warn } = context;
        const name = await chosenStack(context, stack, o);
        const found = await client.call("GET /services", {
          query: { status: true, ...filterQuery(inStack(name, o.filter)) },
        });
        if (found.length === 0) return warn(`Nothing found in stack: ${name}`);
        found.sort((a, b) => compareNatural(a.Spec.Name, b.Spec.Name));
        for (const line of await formatList(found, serviceView(o), o)) print(line);
      },
    ),
  );
  examples(
    command,
    "creel stack services shop",
    "creel stack services --format '{{.Name}} {{.Replicas}}' shop",
  );
}

export function ps(command: Command, bind: Bind): void {
  taskListOptions(stackOptions(command)).action(
    bind(async (context: Context, stack: string | undefined, o: TaskListOptions & StackOptions) => {
      const name = await chosenStack(context, stack, o);
      const count = await printTasks(context, {}, { ...o, filter: inStack(name, o.filter) });
      if (count === 0) context.warn(`Nothing found in stack: ${name}`);
    }),
  );
  examples(command, "creel stack ps", "creel stack ps --filter desired-state=running shop");
}

const inStack = (name: string, more: string[] = []) => [...more, `label=${STACK_LABEL}=${name}`];
