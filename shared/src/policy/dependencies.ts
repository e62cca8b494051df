// Determines a service's runtime dependencies.

import { STACK_LABEL } from "../docker/stack.ts";
import type { Service } from "../gen/creel/cluster/v1/objects.ts";
import type { Settings } from "./settings.ts";
import { nameCandidates, type PolicySpec, type StackContext } from "./spec.ts";

/** A host in a URL, or with a port: `postgres://user@db/name`, `db:5432` */
const ADDRESS = /\/\/(?:[^\s/@]*@)?([\w.-]+)|(?<![\w.-])([\w.-]+):\d/g;
/** A bare name counts only after a host-like key: `POSTGRES_USER=app` does not refer to the service `app`. */
const HOST_SETTING = /(?:host|hostname|addr|address|addresses|server|endpoint|broker|url|uri)s?=([\w.,-]+)/gi;

/** A service that another one needs. It may not exist. */
export interface RuntimeDependency {
  service: string;
  /** Never contains a variable's value. */
  reason: string;
  isGuess: boolean;
}

/**
 * Combines `depends_on` with `creel.depends-on` or, without that label, with hosts found in the environment and command. A
 * service marked `required: false` is always excluded.
 */
export function resolveDependencies(
  settings: Settings,
  spec: PolicySpec,
  stack: StackContext | undefined,
): RuntimeDependency[] {
  const found = new Map<string, RuntimeDependency>();
  const add = (names: string[], reason: string, isGuess: boolean): void => {
    for (const service of names)
      if (service !== spec.name && !found.has(service)) found.set(service, { service, reason, isGuess });
  };
  const inCluster = (names: string[]): string[] => names.flatMap((name) => nameCandidates(spec, name));
  const declared = stack?.dependsOn ?? [];
  for (const { service } of declared) add([service], "depends_on", false);

  const labelled = settings.get("creel.depends-on");
  if (labelled === undefined) {
    const { env = [], command = [], args = [] } = spec.task?.container ?? {};
    for (const variable of env)
      add(inCluster(hostsIn(variable)), `named in ${variable.split("=", 1)[0]}`, true);
    add(inCluster([...command, ...args].flatMap(hostsIn)), "named in its command", true);
  } else if (labelled !== "none") add(inCluster(labelled), "label creel.depends-on", false);

  for (const { service, optional } of declared) if (optional) found.delete(service);
  return [...found.values()];
}

/** Whether two services can depend on each other: they share a stack or a network. */
export function areRelated({ spec: a }: Pick<Service, "spec">, { spec: b }: Pick<Service, "spec">): boolean {
  if (a.name === b.name || (STACK_LABEL in a.labels && a.labels[STACK_LABEL] === b.labels[STACK_LABEL]))
    return true;
  return a.task.networks.some(({ target }) => b.task.networks.some((other) => other.target === target));
}

function hostsIn(text: string): string[] {
  return [
    ...[...text.matchAll(ADDRESS)].map(([, inUrl, withPort = ""]) => inUrl ?? withPort),
    // in `URL=postgres://db`, the first word is a scheme
    ...[...text.matchAll(HOST_SETTING)].flatMap(({ 0: all, 1: hosts = "", index }) =>
      /[:+]/.test(text.charAt(index + all.length)) ? [] : hosts.split(","),
    ),
  ];
}
