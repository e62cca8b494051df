// The commands of `creel compose` that `creel stack` does not have.
import { invalid } from "@creel/shared/errors";
import type { Command } from "commander";
import { type Bind, type DefineCommand, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { type JsonOptions, printReport } from "../../output/report.ts";
import type { Syntax } from "../../scope/arguments.ts";
import { withName } from "../../scope/syntax.ts";
import { printTasks, type TaskListOptions, taskListOptions } from "../service/tasks.ts";
import { type FileOptions, projectOf, projectOptions } from "../stack/files.ts";
import { findServices, keyOfService, splitSlot } from "../stack/objects.ts";

type PsOptions = TaskListOptions & FileOptions & JsonOptions & { all?: boolean; services?: boolean };

/** `creel compose ps` */
export function ps(command: Command, bind: Bind): void {
  taskListOptions(projectOptions(command, "--file"))
    .argument("[service...]", "service names in the Compose file (default: all)")
    .option("-a, --all", "include jobs, and tasks that have exited or been replaced")
    .option("--services", "print only the names of the deployed services")
    .action(bind(listTasks));
  examples(command, "creel compose ps", "creel compose ps --all web");
}

async function listTasks(context: Context, names: string[], o: PsOptions): Promise<void> {
  const stack = await projectOf(context, o);
  const services = await findServices(context.client, stack, names, { status: true });
  if (services.length === 0) return context.warn(`Nothing found in stack: ${stack}`);
  if (o.services) {
    const keys = services.map(keyOfService);
    return printReport(context, { json: o.format === "json" }, keys, keys);
  }
  const isAnyState = o.all || o.filter?.some((filter) => filter.startsWith("desired-state="));
  const service = services.map(({ ID }) => ID);
  // "ready" includes tasks awaiting a restart. The API cannot filter for that state.
  await printTasks(
    context,
    { service },
    o,
    ({ DesiredState }) => isAnyState || ["running", "ready"].includes(DesiredState),
  );
  const states = { Asleep: "Scaled to zero until the next request", Stopped: "Stopped" } as const;
  for (const state of ["Asleep", "Stopped"] as const) {
    const keys = services.filter(({ ServiceStatus }) => ServiceStatus?.[state]).map(keyOfService);
    if (keys.length > 0) context.warn(`${states[state]}: ${keys.join(", ")}`);
  }
}

/** Gives a command the project options. Its arguments then name only that project's services, and an empty list means all of them. */
export function forProject(define: DefineCommand, syntax: Syntax): DefineCommand {
  return (command, bind) => {
    define(command, (action) =>
      bind(async (context, ...given) => {
        const stack = await projectOf(context, command.opts());
        const fullNames = async (keys: string[]): Promise<string[]> => {
          const services = await findServices(context.client, stack, keys);
          if (services.length === 0) throw invalid(`stack ${stack} is not deployed`);
          return services.map(({ Spec }) => Spec.Name);
        };
        const resolve = (text: string): Promise<string> =>
          withName(text, syntax, async (name) => {
            const key = syntax === "path" ? splitSlot(name).key : name;
            return `${(await fullNames([key]))[0]}${name.slice(key.length)}`;
          });
        const args = [...given] as typeof given;
        for (const i of command.registeredArguments.keys()) {
          const value = args[i] as string | string[];
          if (!Array.isArray(value)) args[i] = await resolve(value);
          else args[i] = await (value.length > 0 ? Promise.all(value.map(resolve)) : fullNames([]));
        }
        await action(context, ...args);
      }),
    );
    projectOptions(command);
  };
}
