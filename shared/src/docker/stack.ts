// Stack conventions shared by clients, managers and workers.
import { invalid } from "../errors/error.ts";
import type { ContainerSpec, ServiceSpec, TaskSpec } from "../gen/creel/cluster/v1/objects.ts";
import { digestOf, fullName } from "./image-reference.ts";

/** The label with the stack of a service, container, network, volume, secret or config. */
export const STACK_LABEL = "com.docker.stack.namespace";

/** The valid names of stacks. */
export const STACK_NAME = /^[a-zA-Z0-9][a-zA-Z0-9_.-]{0,62}$/;

/** The largest value that the managers store for a stack in one piece. */
export const MAX_VALUE_BYTES = 4 << 20;
/**
 * The total size limit for a stack's uploaded files. Every manager holds them in memory, along with older versions in the
 * history.
 */
export const MAX_SENT_BYTES = 16 << 20;
/** The maximum number of uploaded files. */
export const MAX_SENT_FILES = 10_000;
/** The subpath of uploaded files within their volume. Their manifest is stored next to it, where tasks cannot reach it. */
export const SENT_SUBPATH = "content";

/** The ids of the stack values that hold a task's uploaded files. */
export function sentParts(container: ContainerSpec | undefined): string[] {
  return container?.sent?.files.flatMap(({ parts }) => parts) ?? [];
}

/** The services with whose tasks a task shares namespaces. */
export function joinedServices(container: Pick<Partial<ContainerSpec>, "runOptions"> | undefined): string[] {
  const { networkOf, pidOf, ipcOf } = container?.runOptions ?? {};
  return [...new Set([networkOf, pidOf, ipcOf])].filter((name): name is string => Boolean(name));
}

/** The effective restart condition: `any`, `on-failure` or `none`. */
export function restartConditionOf(
  spec: { task?: Partial<Pick<TaskSpec, "restart">>; mayEnd?: boolean } | undefined,
): string {
  const condition = spec?.task?.restart?.condition || "any";
  return condition === "any" && spec?.mayEnd ? "on-failure" : condition;
}

/** The DNS domain under which a stack's services are also registered. The stack's tasks search it first. */
export function stackDomain(stack: string): string {
  return `${stack}.stack`;
}

/** The service's registry credentials, if the image is on the same registry. They are never sent to another one. */
export function credentialsFor(
  image: string,
  service: { task?: { container?: ContainerSpec | undefined } | undefined } | undefined,
): ContainerSpec["registryAuth"] {
  const container = service?.task?.container;
  const registryOf = (ref: string) => fullName(ref).split("/")[0];
  return container && registryOf(container.image) === registryOf(image) ? container.registryAuth : undefined;
}

/** The images with a digest that these services run or mount. */
export function pinnedImages(specs: (ServiceSpec | undefined)[]): string[] {
  return serviceImages(specs).filter((image) => digestOf(image));
}

/** The images that these services run or mount. */
export function serviceImages(specs: (ServiceSpec | undefined)[]): string[] {
  const images = specs.flatMap((spec) => {
    const { image = "", mounts = [] } = spec?.task?.container ?? {};
    return [image, ...mounts.filter(({ type }) => type === "image").map(({ source }) => source)];
  });
  return [...new Set(images)].filter((image) => image !== "");
}

/** Returns the stack name, or throws if it is invalid. */
export function validStackName(name: string): string {
  if (STACK_NAME.test(name)) return name;
  throw invalid(
    `invalid stack name "${name}": use letters, digits, dots, dashes and underscores, at most 63`,
  );
}

/** The warning for a volume that `down -v` retains. */
export function orphanWarning(volume: string, reason = "the stack no longer declares it"): string {
  return `volume ${volume} stays: ${reason}; to remove it, use creel down --all-volumes or creel volume rm`;
}
