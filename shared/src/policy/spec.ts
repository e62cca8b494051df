// The inputs of a policy.

import { MAC_ADDRESS } from "../docker/interface-options.ts";
import { joinedServices, STACK_LABEL } from "../docker/stack.ts";
import type {
  ContainerSpec,
  PortConfig,
  Service,
  ServiceSpec,
  TaskSpec,
} from "../gen/creel/cluster/v1/objects.ts";
import type { Dependency, StackService } from "../gen/creel/cluster/v1/stacks.ts";
import type { Labels } from "../labels/table.ts";

/** A published port. */
export type Port = Pick<PortConfig, "targetPort"> & Partial<PortConfig>;

/** A service's spec, or as much of it as a node or a client has. */
export interface PolicySpec extends Partial<Pick<ServiceSpec, "name" | "mode" | "mayEnd">> {
  update?: Partial<ServiceSpec["update"]>;
  rollback?: Partial<ServiceSpec["rollback"]>;
  labels: Labels;
  endpoint?: { ports: Port[]; mode?: string };
  task?: Partial<Omit<TaskSpec, "container">> & {
    container?: Partial<Omit<ContainerSpec, "healthcheck">> & { healthcheck?: { test: string[] } };
  };
}

/** Information from a stack's compose file that is not in the service's spec. */
export interface StackContext {
  /** The `depends_on` conditions with which other services wait for this one. */
  awaitedAs: Dependency["condition"][];
  dependsOn?: Dependency[];
  /** Another service runs in its namespaces. */
  isJoined?: boolean;
  /** It has `restart: "no"` and one replica, and exposes no port. */
  looksOneOff: boolean;
}

/** The context of the named service; undefined if it is not in the stack. The update order also depends on the `cluster`. */
export function contextIn(
  stack: StackService[],
  name: string,
  cluster?: { services(): Service[] },
): StackContext | undefined {
  const own = stack.find(({ spec }) => spec.name === name);
  if (!own) return undefined;
  return {
    awaitedAs: stack
      .flatMap(({ dependsOn }) => dependsOn.filter(({ service }) => service === name))
      .map(({ condition }) => condition),
    dependsOn: own.dependsOn,
    isJoined: [...stack, ...(cluster?.services() ?? [])].some(({ spec }) =>
      joinedServices(spec.task.container).includes(name),
    ),
    looksOneOff: own.mayKeepRunning,
  };
}

/** Whether the service's tasks run to completion. */
export const hasJobMode = ({ mode }: PolicySpec): boolean =>
  mode?.$case === "replicatedJob" || mode?.$case === "globalJob";

/** Whether the service has a fixed MAC address on a network. */
export const hasMacAddress = ({ task }: PolicySpec): boolean =>
  task?.networks?.some(({ driverOptions }) => driverOptions[MAC_ADDRESS]) ?? false;

/**
 * The full names that a secret or service name in a label may refer to, in lookup order: stack-prefixed first, then as written.
 */
export function nameCandidates(spec: PolicySpec | undefined, name: string): string[] {
  const stack = spec?.labels[STACK_LABEL];
  return stack ? [`${stack}_${name}`, name] : [name];
}
