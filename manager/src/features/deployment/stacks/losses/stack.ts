import type { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { StackService } from "@creel/shared/gen/cluster/v1/stacks.ts";

/** A service, with what its client has reported about the compose file. */
export interface ComparedService extends Pick<StackService, "spec" | "fallbacks" | "undeclaredPorts"> {
  /** By `secrets.PATH` and `configs.PATH`: the ID of the file's content. */
  files?: Record<string, string | undefined>;
  /** In the wanted stack: it keeps running, but has left the compose file. */
  isOrphan?: boolean;
  /** In the running stack: the services that were added by deployments that did not tell whether this one is still in the file. */
  newcomers?: string[];
}

/** One side of the check for losses: all services of a stack, as they run or as they will after a change. */
export interface ComparedStack {
  name: string;
  services: ComparedService[];
  /** The services that it had earlier. */
  removed?: ComparedService[];
  /** The services outside the stack, which can mount its volumes too. */
  otherServices?: ServiceSpec[];
  /** The git repositories that it has been deployed from. The wanted stack has at most one: that of the request. */
  repositories: string[];
  /** The paths on nodes that are recorded as configuration, although tasks may write to them. */
  configurationPaths: string[];
  /** The risk `public-database` is accepted for the whole cluster. */
  acceptsPublicDatabases: boolean;
}

export function serviceNamed({ services }: ComparedStack, name: string): ComparedService | undefined {
  return services.find(({ spec }) => spec.name === name);
}

/** The name of a service or volume in the compose file, so that a loss has the same name in every environment. */
export function shortName({ name: stack }: ComparedStack, name: string): string {
  return name.startsWith(`${stack}_`) ? name.slice(stack.length + 1) : name;
}
