// With `-e` or `--preview`, a command reaches only that environment's objects. Its action gets full names and filtered lists.
import { invalid } from "@creel/shared/errors";
import { STACK_LABEL } from "@creel/shared/stack";
import type { Command } from "commander";
import type { Context } from "../context.ts";
import { ALL_PREVIEWS } from "../environments/file.ts";
import type { StackEnvironment } from "../stack-environment.ts";
import {
  isListing,
  isScoped,
  onlyReads,
  optionSlots,
  PRUNING,
  pathOf,
  resolvesOwnStack,
  type Slot,
  slotOf,
} from "./arguments.ts";
import { ScopedClient } from "./lists.ts";
import { resolveName } from "./names.ts";
import { Scope } from "./scope.ts";
import { withName } from "./syntax.ts";

/** The context and the arguments for the command's action. Its options are changed in place. */
export async function scopeCommand<A extends unknown[]>(
  context: Context,
  environment: StackEnvironment,
  command: Command,
  given: A,
): Promise<[Context, ...A]> {
  const path = pathOf(command);
  if (path === "system prune")
    throw invalid(
      "system prune affects the whole node, including all environments: select the cluster with --context",
    );
  if (resolvesOwnStack(command) || !isScoped(command)) return [context, ...given];
  if (path === "preview rm" && environment.name === ALL_PREVIEWS && !environment.preview)
    return [context, ...given];
  const { client } = context;
  const scope = await Scope.load(client, environment);
  const access = onlyReads(command) ? "use" : "change";

  const resolve = async (value: unknown, slot: Slot): Promise<unknown> => {
    if (Array.isArray(value)) return await Promise.all(value.map((each) => resolve(each, slot)));
    if (typeof value !== "string") return value;
    const wanted = slot.isNew ? "create" : slot.isUsed ? "use" : access;
    return await withName(value, slot.syntax ?? "plain", (name) =>
      resolveName(client, scope, slot.kind, name, wanted),
    );
  };
  const args = [...given] as A;
  for (const [i, argument] of command.registeredArguments.entries()) {
    const slot = slotOf(command, argument);
    if (slot) args[i] = await resolve(args[i], slot);
  }
  for (const [key, slot] of optionSlots(command)) {
    const value = command.getOptionValue(key);
    if (value !== undefined) command.setOptionValue(key, await resolve(value, slot));
  }

  const lists = new ScopedClient(client, scope, access);
  const add = (key: string, value: string) =>
    command.setOptionValue(key, [...(command.getOptionValue(key) ?? []), value]);
  const label = `${STACK_LABEL}=${scope.stack}`;
  if (PRUNING.has(path)) add("filter", `label=${label}`);
  if (path === "service create") for (const key of ["label", "containerLabel"]) add(key, label);
  // The label makes removing the preview also remove these objects.
  if (environment.preview && /^(volume|network|secret|config) create$/.test(path)) add("label", label);
  // Without a name, the whole cluster would be silenced.
  if (path === "alert silence") args[0] ||= scope.stack;
  return [isListing(command) ? { ...context, client: lists } : context, ...args];
}
