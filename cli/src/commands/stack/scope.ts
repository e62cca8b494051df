// What a deployment does beyond giving services their specs.
import type { DeployBody, StackChange, StackPaths } from "@creel/shared/api/stacks";
import { clusterName } from "../../compose/convert/names.ts";
import { isTrue } from "../../compose/find-files.ts";
import type { LoadedStack } from "../../compose/load.ts";
import { localProxyWarnings } from "../../compose/proxies.ts";
import type { Context } from "../../context.ts";
import { pruning } from "./orphans.ts";
import type { Prepared } from "./prepare.ts";

/** The options of `creel up` that count here. */
export interface ScopeOptions {
  prune?: boolean;
  removeOrphans?: boolean;
  forceRecreate?: boolean;
}

/** Whether services that the files do not have are to be removed. */
export function prunes(stack: LoadedStack, named: string[], o: ScopeOptions): boolean {
  const byDefault = named.length === 0 && isTrue(stack.lookup("COMPOSE_REMOVE_ORPHANS"));
  return Boolean(o.prune || o.removeOrphans || byDefault);
}

/** The fields that say what is removed, what is recreated and what must exist. Warns of what the deployment leaves undone. */
export function scopeOf(
  context: Context,
  { name, stack, named, paths }: { name: string; stack: LoadedStack; named: string[]; paths: StackPaths },
  prepared: Prepared,
  o: ScopeOptions,
): Partial<DeployBody> {
  const keys = [...new Set(prepared.services.map(({ key }) => key))];
  const isPruning = prunes(stack, named, o);
  if (paths.Nodes.length > 1)
    for (const warning of localProxyWarnings(stack.model, keys)) context.warn(warning);
  const recreated = o.forceRecreate ? (named.length > 0 ? named : keys) : [];
  return {
    ...(isPruning && pruning(context, name, stack, prepared)),
    Recreate: recreated.map((key) => clusterName(name, key)),
    ExternalVolumes: Object.entries(stack.model.volumes).flatMap(([key, volume]) =>
      volume.external ? (volume.name ?? key) : [],
    ),
  };
}

/** Names what the managers have passed over, as those of release 0.3.0 do. */
export function warnOfIgnored(
  { warn }: Context,
  { Remove, Recreate }: Partial<DeployBody>,
  changes: StackChange[],
): void {
  const ignored = (names: string[] | null | undefined) =>
    (names ?? []).filter((name) => !changes.some(({ Kind, Name }) => Kind === "service" && Name === name));
  for (const name of ignored(Remove))
    warn(
      `service ${name} is not removed, as the managers need an upgrade for that: use creel service rm ${name}`,
    );
  for (const name of ignored(Recreate))
    warn(`service ${name} is not recreated: it runs by a schedule, or the managers need an upgrade for that`);
}
