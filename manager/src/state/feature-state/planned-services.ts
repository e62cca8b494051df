import { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { contentOf, currentDeployment } from "@creel/shared/kinds/deployment";
import type { StoreView } from "../store/mod.ts";

/** The services that the stack's current deployment has yet to create or update. Undefined if there is no such deployment. */
export function plannedServices(view: StoreView, stack: string | undefined): Service[] | undefined {
  const deployment = currentDeployment(view, stack);
  if (!deployment) return undefined;
  const steps = deployment.steps.filter(({ changes, attempts }) => changes && attempts === 0);
  return contentOf(view, deployment.content)
    .services.filter(({ spec }) => steps.some((step) => step.service === spec.name))
    .map(({ spec }) => Service.fromPartial({ id: spec.name, spec }));
}
