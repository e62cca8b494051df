// What the checks read from steps and specs.

import type { Node } from "@creel/shared/api/nodes";
import type { Deployment } from "@creel/shared/api/stacks";
import { argumentsOf, isCommand, optionsOf, splitPair } from "../history.ts";
import type { Observation, ObservedService, Outcome, Round, Violation } from "../observation.ts";
import { STACK } from "../repository.ts";

/** Records that a check applied to a round, and its violation if there is one. */
export type Report = (
  check: string,
  detail: string | false | undefined,
  isStillTrue?: Violation["isStillTrue"],
) => void;

/** The checks of one subject. They see each round in order, and may remember earlier ones. */
export type Checker = (round: Round, report: Report) => void;

export const isInStack = (service: string): boolean => service.startsWith(`${STACK}_`);
export const keyOf = (service: string): string => service.slice(STACK.length + 1);
export const isStackCommand = (step: Outcome): boolean => isCommand(step, "up", "down", "stack");

/** The services that `up` deploys. */
export function scopeOf(step: Outcome): string[] {
  const { services } = step.checkout;
  const named = argumentsOf(step).flatMap((key) => [key, ...(services[key]?.depends_on?.split(",") ?? [])]);
  return (named.length > 0 ? named : Object.keys(services)).map((key) => `${STACK}_${key}`);
}

/** The service that a service command names. */
export function serviceOf(step: Outcome): string | undefined {
  if (!isCommand(step, "service")) return undefined;
  return optionsOf(step).get("name") ?? splitPair(argumentsOf(step)[0] ?? "")[0];
}

/** The steps that may change a service. */
export function stepsOn({ steps }: Round, service: string): Outcome[] {
  return steps.filter((step) =>
    isCommand(step, "up")
      ? scopeOf(step).includes(service) || (isInStack(service) && optionsOf(step).has("prune"))
      : serviceOf(step) === service || (isStackCommand(step) && isInStack(service)),
  );
}

/** Whether the round may move tasks or data between nodes, or lets a task crash. */
export function changesNodes({ steps }: Round): boolean {
  return steps.some(
    (step) =>
      isCommand(step, "node", "backup restore", "volume") ||
      /^(power|add-worker|kill)/.test(step.words[0] ?? ""),
  );
}

/** The services that exist before and after the round. */
export function lastingServices({ before, after }: Round): [string, ObservedService, ObservedService][] {
  return [...after.services].flatMap(([name, service]) => {
    const former = before.services.get(name);
    return former?.ID === service.ID ? [[name, former, service]] : [];
  });
}

export const imageOf = ({ Spec }: ObservedService): string => Spec.TaskTemplate.ContainerSpec.Image;
export const tagOf = (service: ObservedService): string => imageOf(service).split("@")[0] ?? "";
export const replicasOf = ({ Spec }: ObservedService): number | undefined =>
  Spec.Mode?.Replicated?.Replicas ?? undefined;
export const hasData = ({ Spec }: ObservedService): boolean =>
  Boolean(Spec.TaskTemplate.ContainerSpec.Mounts?.length);
export const reservesMemory = ({ Spec }: ObservedService): boolean =>
  Boolean(Spec.TaskTemplate.Resources?.Reservations?.MemoryBytes);
export const hasHostPort = ({ Spec }: ObservedService): boolean =>
  Spec.EndpointSpec?.Ports?.some(({ PublishMode }) => PublishMode === "host") ?? false;

/** Whether its containers can start and listen. */
export function canServe(service: ObservedService): boolean {
  return (
    !/^(absent|broken|deaf)/.test(imageOf(service)) &&
    service.Spec.TaskTemplate.ContainerSpec.User !== "nosuch"
  );
}

/** Whether all its containers run the current image and listen, and no update is paused. */
export function isSteady(service: ObservedService): boolean {
  const { running, serving, UpdateStatus } = service;
  return (
    canServe(service) &&
    serving.length === running.length &&
    running.every(({ image }) => image === tagOf(service)) &&
    /^(|completed|rollback_completed)$/.test(UpdateStatus?.State ?? "")
  );
}

export const zoneOf = (node: Node): string => node.Spec.Labels?.zone ?? "";

/** The nodes on which a service may run. Histories constrain only the zone. */
export function eligibleNodes({ nodes }: Observation, { Spec }: ObservedService): Node[] {
  const constraints = Spec.TaskTemplate.Placement?.Constraints ?? [];
  return nodes.filter(
    (node) =>
      node.Status.State === "ready" &&
      node.Spec.Availability === "active" &&
      constraints.every((text) => text.includes("==") === (text.split("=").at(-1) === zoneOf(node))),
  );
}

export const nameOf = (node: Node): string => node.Description?.Hostname ?? "";

/** Whether the memory that other services leave on the node is enough for one replica. */
export function hasRoom({ services }: Observation, service: ObservedService, node: Node): boolean {
  const memoryOf = ({ Spec }: ObservedService): number =>
    Spec.TaskTemplate.Resources?.Reservations?.MemoryBytes ?? 0;
  const reserved = [...services.values()]
    .filter((other) => other !== service)
    .reduce(
      (sum, other) =>
        sum + memoryOf(other) * other.running.filter((each) => each.node === nameOf(node)).length,
      0,
    );
  return reserved + memoryOf(service) <= (node.Description?.Resources.MemoryBytes ?? 0);
}

export function maxPerNode(service: ObservedService): number {
  return hasHostPort(service) ? 1 : service.Spec.TaskTemplate.Placement?.MaxReplicas || Infinity;
}

/** The deployment whose canary waits for its promotion. */
export const canaryOf = ({ deployments }: Observation): Deployment | undefined =>
  deployments.find(({ Canary }) => Canary?.State === "holding" || Canary?.State === "starting");

export const startsCanary = (step: Outcome): boolean =>
  isCommand(step, "up") && optionsOf(step).has("canary");
export const isPromotion = (step: Outcome): boolean =>
  isCommand(step, "stack promote") && !optionsOf(step).has("to");
