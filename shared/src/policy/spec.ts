// The inputs of a policy.
import type { ContainerSpec, PortConfig, ServiceSpec, TaskSpec } from "../gen/creel/cluster/v1/objects.ts";
import type { Dependency, StackService } from "../gen/creel/cluster/v1/stacks.ts";
import type { Labels } from "../labels/table.ts";
import { MAC_ADDRESS } from "../services/interface-options.ts";
import { joinedServices, STACK_LABEL } from "../stacks/stack.ts";

/** A published port. */
export type Port = Pick<PortConfig, "targetPort"> & Partial<PortConfig>;

/** A service's spec, or as much of it as a node or a client has. */
export interface PolicySpec extends Partial<Pick<ServiceSpec, "name" | "mode" | "update">> {
  labels: Labels;
  endpoint?: { ports: Port[] };
  task?: Partial<Omit<TaskSpec, "container">> & {
    container?: Partial<Omit<ContainerSpec, "healthcheck">> & { healthcheck?: { test: string[] } };
  };
}

/** What a stack's compose file says about a service beyond its spec. */
export interface StackContext {
  /** The conditions with which other services depend on it. */
  awaitedAs: Dependency["condition"][];
  dependsOn?: Dependency[];
  /** Another service runs in its namespaces. */
  isJoined?: boolean;
  /** It has `restart: "no"` and one replica, and exposes no port. */
  looksOneOff: boolean;
}

/** Undefined if the service is not one of these. */
export function contextIn(stack: StackService[], name: string): StackContext | undefined {
  const own = stack.find(({ spec }) => spec.name === name);
  if (!own) return undefined;
  return {
    awaitedAs: stack
      .flatMap(({ dependsOn }) => dependsOn.filter(({ service }) => service === name))
      .map(({ condition }) => condition),
    dependsOn: own.dependsOn,
    isJoined: stack.some(({ spec }) => joinedServices(spec.task.container).includes(name)),
    looksOneOff: own.mayKeepRunning,
  };
}

/** Whether its tasks run to completion. */
export const hasJobMode = ({ mode }: PolicySpec): boolean =>
  mode?.$case === "replicatedJob" || mode?.$case === "globalJob";

/** Whether it has a fixed MAC address on a network. */
export const hasMacAddress = ({ task }: PolicySpec): boolean =>
  task?.networks?.some(({ driverOptions }) => driverOptions[MAC_ADDRESS]) ?? false;

/** The secrets or services that a name in a label may mean, the first that exists: that of the service's stack, then the one of this name. */
export function nameCandidates(spec: PolicySpec | undefined, name: string): string[] {
  const stack = spec?.labels[STACK_LABEL];
  return stack ? [`${stack}_${name}`, name] : [name];
}
