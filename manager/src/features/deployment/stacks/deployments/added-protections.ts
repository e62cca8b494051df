// A failed deployment is undone, except for the protections that it has added or changed.
import type { Service, ServiceSpec, UpdateStatus } from "@creel/shared/gen/cluster/v1/objects.ts";
import { takesShare } from "@creel/shared/kinds/canary";
import { deploymentsOf } from "@creel/shared/kinds/deployment";
import { runningSpecs } from "../losses/check.ts";
import type { ComparedStack } from "../losses/stack.ts";
import { type KeptProtections, keepProtections } from "../rollback/protections.ts";
import { type Round, serviceIn } from "../round.ts";
import { updatedServices } from "./converted-data.ts";

/** The stack with these specs in place of its own. They come last, so that they win a route that two services claim. */
function withSpecs(stack: ComparedStack, specs: ServiceSpec[]): ComparedStack {
  const others = stack.services.filter(({ spec }) => !specs.some(({ name }) => name === spec.name));
  return {
    ...stack,
    services: [...others, ...specs.map((spec) => ({ spec, fallbacks: [], undeclaredPorts: [] }))],
  };
}

/** The protections that undoing the deployment would remove. */
export function addedProtections(round: Round): KeptProtections {
  const { view, deployment } = round;
  // A step is still due if the managers have refused its spec.
  const updated = updatedServices(round).filter(({ step }) => step.state !== "due");
  // The updater may have rolled a service back already.
  const deployed = withSpecs(
    runningSpecs(view, deployment.stack),
    updated.map(({ step }) => serviceIn(round, step.service).spec),
  );
  const displaced = deployment.displaced.flatMap(({ spec }) => spec ?? []);
  const earlier = withSpecs(deployed, [...updated.map(({ before }) => before), ...displaced]);
  return keepProtections(deployed, earlier, deployment.acceptLosses);
}

/** Whether the updater may return to the previous spec by itself: on request, or if a moved port is not served. */
function mayRollBackByItself({ spec }: Service, status: UpdateStatus | undefined): boolean {
  const triesPorts = (status?.portTrial?.ports.length ?? 0) > 0;
  return spec.update?.failureAction === "rollback" || triesPorts;
}

/** Adds the new protections to a previous spec that the updater may restore. Other ones stay as they were, for `service rollback`. */
export function protectPreviousSpec({ view, deployment, actions }: Round): void {
  for (const { kind } of actions) {
    if (kind?.$case !== "putService") continue;
    const { service, updateStatus } = kind.value;
    if (!service?.previousSpec) continue;
    // a canary returns to it too, if its deployment is removed
    if (!mayRollBackByItself(service, updateStatus) && !takesShare(deployment, service.spec.name)) continue;
    const deployed = withSpecs(runningSpecs(view, deployment.stack), [service.spec]);
    const { specs } = keepProtections(
      deployed,
      withSpecs(deployed, [service.previousSpec]),
      deployment.acceptLosses,
    );
    service.previousSpec = specs.get(service.spec.name) ?? service.previousSpec;
  }
}

/** Says what a failed deployment leaves closed, and how to open it. */
export function closedLines(round: Round, isUndone: boolean): string[] {
  const { view, deployment } = round;
  const { losses, authServices } = addedProtections(round);
  const isAffected = deployment.steps.some(
    ({ service, state, isUndoneAlone }) =>
      (state === "failed" && authServices.includes(service)) ||
      (isUndoneAlone && losses.some((loss) => loss.service === service)),
  );
  if (losses.length === 0 || !(isUndone || isAffected)) return [];
  const { stack } = deployment;
  const target = deploymentsOf(view, stack).findLast(({ state }) => state === "completed");
  const accept = losses.map(({ name }) => `--accept-loss ${name}`).join(" ");
  const command = target
    ? `creel stack rollback ${stack} ${target.number} ${accept}`
    : `remove the protection from the compose file, and run creel up ${accept}`;
  return [
    ...losses.map(({ text }) => `The new protection stays, because otherwise ${text}`),
    `To open it again: ${command}`,
  ];
}
