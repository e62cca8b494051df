import type { StackSource } from "@creel/shared/api/stack-records";
import { invalid } from "@creel/shared/errors";
import { withDependencies } from "../../../compose/dependencies.ts";
import { isTrue } from "../../../compose/find-files.ts";
import type { LoadedStack } from "../../../compose/load.ts";
import { applyScale } from "../../../compose/scale.ts";
import type { Context } from "../../../context.ts";
import { loadAsStarted } from "../docker/project.ts";
import { loadWithEnv } from "../env-values.ts";
import { stackName } from "../files.ts";
import { sourceOf } from "../summary.ts";
import type { UpOptions } from "./options.ts";
import { type Prefetched, prefetch } from "./prefetch.ts";

/** A loaded stack and the services selected from it. */
export interface Selection {
  /** The stack's name. */
  name: string;
  stack: LoadedStack;
  /** The services to deploy, by their keys in the files. */
  keys: string[];
}

/** The result of the load stage of `up`. */
export interface Project extends Selection {
  /** The services on the command line. */
  named: string[];
  /** Whether to remove services that are no longer in the files. */
  prune: boolean;
  source: StackSource;
  prefetched?: Prefetched | undefined;
}

/** Reads the compose files, and selects the stack and its services. */
export async function load(context: Context, named: string[], o: UpOptions): Promise<Project> {
  if (o.expires === 0) throw invalid("a preview must expire: --expires must be greater than 0");
  let prefetched: Prefetched | undefined;
  const onName = (name: string): void => {
    prefetched = prefetch(context, name);
  };
  const stack = o.fromDocker
    ? await loadAsStarted(context, o)
    : await loadWithEnv(context, o, { services: named, build: o.build }, { onName });
  const name = await stackName(context, stack, o.project);
  applyScale(stack.model, o.scale);

  const isWhole = named.length === 0;
  const prune = Boolean(
    o.prune || o.removeOrphans || (isWhole && isTrue(stack.lookup("COMPOSE_REMOVE_ORPHANS"))),
  );
  if (prune && !isWhole)
    throw invalid("--prune applies to the whole stack and cannot be combined with service names");
  const { services } = stack.model;
  const keys = isWhole
    ? Object.keys(services)
    : [...(o.deps === false ? new Set(named) : withDependencies(named, services))];
  return { name, stack, keys, named, prune, prefetched, source: sourceOf(stack, context) };
}
