import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import type { ControlRequest } from "@creel/shared/gen/cluster/v1/control.ts";
import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Deployment } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { writeIfAny } from "@creel/shared/kind";
import { deploymentsOf, hasEnded, MANUAL_CHANGES } from "@creel/shared/kinds/deployment";
import { specDifferences } from "@creel/shared/spec-differences";
import { isJob, type StoreView, stackOf } from "../../../state/store/mod.ts";

/** Follows the service's name in the deployment's error. */
export const CHANGED_MANUALLY =
  "was changed manually after this deployment was requested: deploy again to override that";

/** Records a user's change of a service for each deployment of its stack that has not ended. */
export function recordManualChange(request: ControlRequest, actions: Action[], view: StoreView): Action[] {
  const service = changedService(request, actions, view);
  if (!service) return [];
  const writes = deploymentsOf(view, stackOf(service))
    .filter((each) => !hasEnded(each))
    .map(({ id }) =>
      MANUAL_CHANGES.put({ id: `${id}/${service.spec.name}`, meta: undefined, deployment: id }),
    );
  return writeIfAny(writes);
}

/** Scaling, restarting and removing a job do not count, since they do not select a version. */
function changedService({ kind }: ControlRequest, actions: Action[], view: StoreView): Service | undefined {
  if (kind?.$case === "removeService") {
    const service = view.service(kind.value);
    return service && !isJob(service) ? service : undefined;
  }
  if (kind?.$case !== "updateService") return undefined;
  const service = view.service(kind.value.id);
  if (!service || kind.value.rollback) return service;
  const fields = actions.flatMap((action) =>
    action.kind?.$case === "putService" ? specDifferences(action.kind.value.service.spec, service.spec) : [],
  );
  return fields.some((field) => !/^(Mode|TaskTemplate\.ForceUpdate)\b/.test(field)) ? service : undefined;
}

/** Whether a user has changed the service since the deployment was requested. */
export function isChangedManually(view: StoreView, { id }: Deployment, service: string): boolean {
  return view.of(MANUAL_CHANGES).get(`${id}/${service}`) !== undefined;
}
