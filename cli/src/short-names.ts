// In a project's folder, commands take the names of the compose file: `web` for `shop_web`. With an environment, scope/ decides instead.

import { invalid } from "@creel/shared/errors";
import type { Argument, Command } from "commander";
import { clusterName } from "./compose/convert/names.ts";
import type { Context } from "./context.ts";
import { debug } from "./debug.ts";
import { UnnamedEnvironment } from "./error.ts";
import type { Client } from "./rest/client.ts";
import { findsItsStack, type ObjectKind as Kind, pathOf, slotOf } from "./scope/arguments.ts";

const NAMES: Record<Kind, (client: Client) => Promise<string[]>> = {
  service: async (client) => (await client.call("GET /services")).map(({ Spec }) => Spec.Name),
  volume: async (client) => (await client.call("GET /creel/volumes")).map(({ Name }) => Name),
  network: async (client) => (await client.call("GET /networks")).map(({ Name }) => Name),
  secret: async (client) => (await client.call("GET /secrets")).map(({ Spec }) => Spec.Name),
  config: async (client) => (await client.call("GET /configs")).map(({ Spec }) => Spec.Name),
};

/** What an argument can be the short name of. `mayBeOther`: also a container, node, image or stack. */
function kindOf(command: Command, argument: Argument): { kind: Kind; mayBeOther: boolean } | undefined {
  const slot = slotOf(command, argument);
  if (!slot || slot.isNew || slot.syntax === "path") return undefined;
  if (slot.kind === "any" || ["exec", "logs", "top"].includes(pathOf(command)))
    return { kind: "service", mayBeOther: true };
  return slot.kind in NAMES ? { kind: slot.kind as Kind, mayBeOther: false } : undefined;
}

/** Runs a command's action with the names that the cluster has for those of the project in this folder. */
export async function runWithFullNames<A extends unknown[]>(
  context: Context,
  command: Command,
  args: A,
  action: (args: A) => Promise<void> | void,
): Promise<void> {
  if (findsItsStack(command)) return await action(args);
  const result = [...args] as A;
  const hints = new Map<string, string>();
  for (const [i, argument] of command.registeredArguments.entries()) {
    const { kind, mayBeOther = false } = kindOf(command, argument) ?? {};
    const given = [args[i] ?? []].flat() as string[];
    if (!kind || given.length === 0) continue;
    const names = await fullNames(context, kind, given, mayBeOther).catch((error: Error) => {
      // the command needs no compose file, and itself reports a daemon that is away
      debug(`no short names: ${error.message}`);
      if (error instanceof UnnamedEnvironment) for (const name of given) hints.set(name, error.message);
      return given;
    });
    const short = given.findIndex((name, j) => name !== names[j]);
    // a script that removes `data` must not begin to remove the project's
    if (short >= 0 && command.name() === "rm")
      throw invalid(
        `no such ${kind}: ${given[short]}; to remove the project's, name it in full: ${names[short]}`,
      );
    result[i] = Array.isArray(args[i]) ? names : names[0];
  }
  try {
    await action(result);
  } catch (error) {
    const words = (error as Error).message.split(/[\s"',:]+/);
    const [name, hint] = [...hints].find(([each]) => !each.includes("_") && words.includes(each)) ?? [];
    if (hint) context.warn(`if ${name} is a name of the compose file: ${hint}`);
    throw error;
  }
}

/** Something that has the name itself comes first. */
async function fullNames(
  context: Context,
  kind: Kind,
  given: string[],
  mayBeOther: boolean,
): Promise<string[]> {
  const { projectOf } = await import("./commands/stack/files.ts");
  const stack = await projectOf({ ...context, warn: () => {} }, {});
  const existing = new Set(await NAMES[kind](context.client));
  return await Promise.all(
    given.map(async (text) => {
      // web=3 for scale; web.1 for a task
      const keys = [text, text.replace(/=.*/, ""), text.replace(/\..*/, "")];
      const fullName = (key: string) =>
        kind === "service" || kind === "network" ? clusterName(stack, key) : `${stack}_${key}`;
      const key = keys.find((each) => existing.has(each) || existing.has(fullName(each)));
      if (key === undefined || existing.has(key)) return text;
      if (mayBeOther && (text === stack || (await isOther(context.client, text)))) return text;
      return fullName(key) + text.slice(key.length);
    }),
  );
}

async function isOther(client: Client, name: string): Promise<boolean> {
  const params = { id: name };
  const [container, node] = await Promise.allSettled([
    client.call("GET /containers/:id/json", { params }),
    client.call("GET /nodes/:id", { params }),
  ]);
  return (
    (container.status === "fulfilled" && container.value.Name === `/${name}`) ||
    (node.status === "fulfilled" && node.value.Description?.Hostname === name)
  );
}
