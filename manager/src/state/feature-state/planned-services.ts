import { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { contentOf, currentDeployment, isStepOver } from "@creel/shared/kinds/deployment";
import { hasSchedule } from "@creel/shared/schedule";
import { type StoreView, stackOf } from "../store/mod.ts";
import { withKeptReplicas } from "./scaling-rule.ts";

/** The services that the stack's current deployment has yet to create or update. Undefined if there is no such deployment. */
export function plannedServices(view: StoreView, stack: string | undefined): Service[] | undefined {
  const deployment = currentDeployment(view, stack);
  if (!deployment) return undefined;
  const steps = deployment.steps.filter(({ changes, attempts }) => changes && attempts === 0);
  return contentOf(view, deployment.content)
    .services.filter(({ spec }) => steps.some((step) => step.service === spec.name))
    .map(({ spec }) => Service.fromPartial({ id: spec.name, spec }));
}

/** Identifies the deployment that is changing the stack; undefined if there is none. */
export function deploymentIdOf(view: StoreView, stack: string): string | undefined {
  return currentDeployment(view, stack)?.id;
}

/** The service's stack, if its current deployment changes the service. A failure of any service there may roll back all. */
export function changingStackOf(view: StoreView, service: Service): string | undefined {
  const stack = stackOf(service);
  const steps = currentDeployment(view, stack)?.steps;
  return steps?.some((step) => step.changes && step.service === service.spec.name) ? stack : undefined;
}

/** The services that the stack's current deployment changes and has not finished with, each with the spec that it gets. */
export function openServices(view: StoreView, stack: string): Service[] {
  const deployment = currentDeployment(view, stack);
  const open = new Map(
    deployment?.steps
      .filter((step) => step.changes && !isStepOver(step) && !step.awaitsPromotion)
      .map((step) => [step.service, step]),
  );
  const blank = Service.fromPartial({});
  return contentOf(view, deployment?.content ?? "").services.flatMap(({ spec: wanted }): Service | [] => {
    const [step, current] = [open.get(wanted.name), view.serviceByName(wanted.name)];
    if (!step || hasSchedule(wanted)) return [];
    if (step.attempts > 0) return current ?? [];
    const spec = withKeptReplicas(wanted, current?.spec);
    const networks = spec.task.networks.map((use) => ({
      ...use,
      target: view.networkByName(use.target)?.id ?? use.target,
    }));
    const ports = spec.endpoint?.ports ?? [];
    return { ...blank, id: spec.name, spec: { ...spec, task: { ...spec.task, networks } }, ports };
  });
}
