// What an update takes over from the service as it is stored.

import type { Service, ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { currentDeployment } from "@creel/shared/kinds/deployment";
import { rollbackSpecOf } from "@creel/shared/rollback";
import { isSameTask, specDifferences } from "@creel/shared/spec-differences";
import { updatePlanOf } from "../state/feature-state/mod.ts";
import { replicasIn, withReplicas } from "../state/feature-state/scaling-rule.ts";
import {
  acceptsTraffic,
  isLive,
  isUpdating,
  type StoreView,
  stackOf,
  withRequestedPorts,
  writesData,
} from "../state/store/mod.ts";

const REPLICAS = "Mode.Replicated.Replicas";

/**
 * The spec with the stored task and ports, where it only writes them differently. The store compares them literally, and would
 * begin a new version and run a job again.
 */
export function withStoredNotation(spec: ServiceSpec, stored: ServiceSpec): ServiceSpec {
  const { endpoint } = withRequestedPorts(stored);
  const isSameEndpoint = endpoint && specDifferences({ ...spec, endpoint }, spec).length === 0;
  return {
    ...spec,
    task: isSameTask(spec.task, stored.task) ? stored.task : spec.task,
    endpoint: isSameEndpoint ? endpoint : spec.endpoint,
  };
}

/** What a rollback that skips scaling restores after a change to `next`. Undefined if that is the previous spec. */
export function keptRollbackTarget(
  service: Service,
  next: ServiceSpec,
  isRollback: boolean,
): Service["rollbackTarget"] {
  const { spec } = service;
  const keepsVersion =
    isSameTask(next.task, spec.task, ["forceUpdate"]) &&
    specDifferences({ ...next, task: spec.task }, spec).every((field) => field === REPLICAS);
  if (keepsVersion) return { spec: rollbackSpecOf(service, true) };
  return isRollback ? { spec: undefined } : undefined;
}

/**
 * The state of the service's last update that outlasts a change to `next`. Scaling neither resumes nor ends an update that still
 * has old tasks. A version that has never worked does not become the target of a rollback.
 */
export function keptUpdateState(
  view: StoreView,
  service: Service,
  next: ServiceSpec,
): Partial<Pick<Service, "previousSpec" | "updateStatus">> {
  const { spec, previousSpec, updateStatus, specVersion } = service;
  const isPaused = updateStatus?.state.endsWith("paused") ?? false;
  const replicas = replicasIn(next);
  const onlyScales = (): boolean => specDifferences(next, spec).every((field) => field === REPLICAS);
  // the previous spec is that of the old version
  if (updatePlanOf(view, service).canary && onlyScales())
    return { updateStatus, previousSpec: previousSpec && withReplicas(previousSpec, replicas) };
  if (!(isUpdating(service) || isPaused) || currentDeployment(view, stackOf(service))) return {};
  const tasks = view.recordsOfService(service.id).filter(isLive);
  const hasOldTasks = tasks.some((task) => task.specVersion !== specVersion);
  const isScaling = replicas > 0 && specDifferences(next, spec).join() === REPLICAS;
  if (isScaling && (hasOldTasks || !isPaused))
    return { updateStatus, previousSpec: previousSpec && withReplicas(previousSpec, replicas) };
  // the new version may have converted data that the previous one cannot read
  if (!previousSpec || updateStatus?.restart || writesData({ spec: spec.task })) return {};
  const isWorking = tasks.some((task) => task.specVersion === specVersion && acceptsTraffic(task));
  const isUnproven = isPaused ? hasOldTasks : !isWorking;
  return isUnproven && !updateStatus?.state.startsWith("rollback") ? { previousSpec } : {};
}
