import { conflict } from "@creel/shared";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { canaryObstacle } from "@creel/shared/kinds/canary";
import { specDifferences } from "@creel/shared/spec-differences";
import { hasTwoVersions } from "../../../../state/feature-state/mod.ts";
import { SECRETS_AND_CONFIGS, servicesUsing } from "../../../../state/secrets-and-configs.ts";
import { type StoreView, stackOf } from "../../../../state/store/mod.ts";

/** Refuses a user's request that would give a third version to a service with a canary. Scaling is allowed. */
export function refuseThirdVersion(actions: Action[], view: StoreView): void {
  const service = actions
    .flatMap((action) => updatedBy(action, view))
    .find((each) => hasTwoVersions(view, each));
  if (service) throw conflict(`${service.spec.name} cannot be updated: ${canaryObstacle(stackOf(service))}`);
}

function updatedBy({ kind }: Action, view: StoreView): Service[] {
  if (kind?.$case === "setRevision")
    return SECRETS_AND_CONFIGS.flatMap((of) => servicesUsing(view, of, kind.value.id));
  if (kind?.$case !== "putService") return [];
  const { id, spec } = kind.value.service;
  const stored = view.service(id);
  const isUpdated =
    stored &&
    hasTwoVersions(view, stored) &&
    specDifferences(spec, stored.spec).some((field) => !field.startsWith("Mode"));
  return isUpdated ? [stored] : [];
}
