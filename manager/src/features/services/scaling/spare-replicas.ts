// Keeps autoscaling from interfering with service updates.

import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { isHolding, takesShare } from "@creel/shared/kinds/canary";
import { currentDeployment, DEPLOYMENTS } from "@creel/shared/kinds/deployment";
import { minAwakeReplicas } from "@creel/shared/policy";
import { changedServices } from "../../../orchestration/loops/changed-services.ts";
import type { Loop } from "../../../orchestration/loops/loop.ts";
import { slotsOf } from "../../../orchestration/loops/slots.ts";
import { isStablyAsleep, sleepChanges } from "../../../state/feature-state/mod.ts";
import {
  changesOf,
  errorCodeOf,
  isUpdating,
  isWanted,
  type StoreView,
  stackOf,
} from "../../../state/store/mod.ts";
import { scaledOf, setReplicas } from "./replicas.ts";

/** Whether an update or deployment is changing the service. Autoscaling is suspended meanwhile, but not for a canary that waits. */
export function isChanging(view: StoreView, service: Service): boolean {
  const deployment = currentDeployment(view, stackOf(service));
  if (deployment && isHolding(deployment) && takesShare(deployment, service.spec.name)) return false;
  if (isUpdating(service)) return true;
  const step = deployment?.steps.find((each) => each.service === service.spec.name);
  return step?.state === "due" || step?.state === "applied" || step?.state === "running";
}

/** Whether new replicas would get a spec with which an update has failed. */
export function hasFailedSpec({ updateStatus }: Service): boolean {
  return updateStatus?.state === "paused" && !updateStatus.restart;
}

/** The number of replicas that were never scheduled for lack of capacity. */
export function unplacedReplicas(view: StoreView, service: Service): number {
  const unplaced = [...slotsOf(view, service).values()].filter(
    (slot) =>
      slot.every(({ nodeId }) => nodeId === "") &&
      slot.some((task) => isWanted(task) && errorCodeOf(task) === "no-place"),
  );
  return unplaced.length;
}

/**
 * The number of unplaced replicas above the rule's minimum. They are dropped during an update, which they would cause to fail.
 */
export function spareReplicas(view: StoreView, service: Service): number {
  const scaled = scaledOf(service);
  if (!scaled) return 0;
  const filled = [...slotsOf(view, service).values()].filter((slot) => slot.some(isWanted)).length;
  // The tasks of replicas that were just scaled away still exist.
  const leaving = Math.max(0, filled - scaled.replicas);
  return Math.max(
    0,
    Math.min(unplacedReplicas(view, service) - leaving, scaled.replicas - minAwakeReplicas(scaled.rule)),
  );
}

/** Scales away unplaced replicas when an update starts. */
export const dropUnplacedReplicas: Loop = (view, changed, { now }) => {
  const concernsAll = changesOf(DEPLOYMENTS, changed).length + sleepChanges(changed).length > 0;
  const services = concernsAll
    ? view.services()
    : [...changedServices(view, changed)].map((id) => view.service(id));
  const actions: Action[] = [];
  for (const each of services) {
    const scaled = scaledOf(each);
    if (!scaled || scaled.replicas <= minAwakeReplicas(scaled.rule)) continue;
    const { service, replicas } = scaled;
    const spare =
      isChanging(view, service) && !isStablyAsleep(view, service) ? spareReplicas(view, service) : 0;
    if (spare > 0) actions.push(setReplicas(scaled, replicas - spare, { cause: "no-room" }, now));
  }
  return { actions };
};
