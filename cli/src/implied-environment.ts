// In a project with one environment, read-only commands imply `-e`. A command line that works without `-e` keeps its meaning.
import { existsSync } from "node:fs";
import type { Command } from "commander";
import type { Model } from "./compose/model.ts";
import type { Context } from "./context.ts";
import { debug } from "./debug.ts";
import { mayBeInProject } from "./project-files.ts";
import { type ObjectKind, onlyReads, pathOf, resolvesOwnStack, slotOf } from "./scope/arguments.ts";
import { isContainer, isNode, kindOf, NAMES } from "./short-names.ts";
import type { StackEnvironment } from "./stack-environment.ts";

const STACK_OPTIONS = ["project", "projectDirectory", "file", "composeFile", "envFile"];

/** The project's only environment, if the command reads its stack or names from its Compose files. */
export async function impliedEnvironment(
  context: Context,
  command: Command,
): Promise<StackEnvironment | undefined> {
  if (!isReadOnlyCommand(command) || !mayBeInProject()) return undefined;
  if (resolvesOwnStack(command)) return selectsStack(command) ? undefined : await onlyEnvironment(context);
  const names = namesOf(command);
  const environment = names.length > 0 ? await onlyEnvironment(context) : undefined;
  if (!environment) return undefined;
  const model = await modelOf(environment);
  for (const { kind, name } of names) {
    // web.1 is a task
    const key = Object.keys(model?.[`${kind}s`] ?? {}).find(
      (each) => name === each || name.startsWith(`${each}.`),
    );
    if (key === undefined || (await existsOnCurrentDaemon(context, command, kind, key, name)))
      return undefined;
  }
  return environment;
}

function isReadOnlyCommand(command: Command): boolean {
  const path = pathOf(command);
  if (/^backup (run|verify)$/.test(path)) return false;
  return onlyReads(command) || /^(top|(stack|compose) (services|config))$/.test(path);
}

function selectsStack(command: Command): boolean {
  const options = command.opts();
  return (
    STACK_OPTIONS.some((key) => options[key] !== undefined) ||
    (pathOf(command) === "env ls" && options.all === true) ||
    command.registeredArguments.some(
      (each, i) => each.name() === "stack" && command.processedArgs[i] !== undefined,
    )
  );
}

function namesOf(command: Command): { kind: ObjectKind; name: string }[] {
  // with --bus, the names are those of a message bus
  if (command.getOptionValue("bus") !== undefined) return [];
  return command.registeredArguments.flatMap((argument, i) => {
    const slot = slotOf(command, argument);
    const kind = slot && kindOf(command, slot);
    return kind ? [command.processedArgs[i] ?? []].flat().map((name: string) => ({ kind, name })) : [];
  });
}

/** Undefined if the command line selects another cluster. */
async function onlyEnvironment({ globalOptions }: Context): Promise<StackEnvironment | undefined> {
  const { findEnvironments } = await import("./environments/file.ts");
  try {
    const [only, second] = findEnvironments(process.cwd())?.values() ?? [];
    if (!only || second) return undefined;
    const { host, context = only.context } = globalOptions;
    return only.context === undefined || (host === undefined && context === only.context) ? only : undefined;
  } catch (error) {
    // a command that needs the file reports this itself
    debug(`no environment: ${(error as Error).message}`);
    return undefined;
  }
}

/** Without interpolation: a checkout need not have production's variables. */
async function modelOf(environment: StackEnvironment): Promise<Model | undefined> {
  const { loadEnvironment } = await import("./environments/load.ts");
  const envFiles = environment.envFiles.filter(existsSync);
  try {
    return loadEnvironment({ ...environment, envFiles }, { namesOnly: true, raw: true, profiles: ["*"] })
      .model;
  } catch (error) {
    debug(`no names from the files: ${(error as Error).message}`);
    return undefined;
  }
}

/** Whether the current daemon has an object with exactly this name. Errors count as no, since a laptop may have no daemon. */
async function existsOnCurrentDaemon(
  { client }: Context,
  command: Command,
  kind: ObjectKind,
  key: string,
  name: string,
): Promise<boolean> {
  const isService = kind === "service";
  const { findByComposeName } = await import("./scope/compose-name.ts");
  const found = await Promise.allSettled([
    NAMES[kind](client).then((all) => all.includes(key) || all.includes(name)),
    isService && isContainer(client, name),
    isService && isNode(client, name),
    isService && findByComposeName(client, name),
    kind === "volume" && client.call("GET /volumes/:name", { params: { name } }),
    ...(pathOf(command) === "inspect"
      ? [
          client.call("GET /images/*name/json", { params: { name } }),
          client.call("GET /volumes/:name", { params: { name } }),
          NAMES.network(client).then((all) => all.includes(name)),
        ]
      : []),
  ]);
  return found.some((each) => each.status === "fulfilled" && Boolean(each.value));
}
