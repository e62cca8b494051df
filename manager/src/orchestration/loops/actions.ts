import type { Millis } from "@creel/shared";
import type { Action, NewTask } from "@creel/shared/gen/cluster/v1/actions.ts";
import {
  Cause,
  type CauseKind,
  type Cluster,
  type Service,
  type ServiceSpec,
  TaskState,
  type UpdateStatus,
} from "@creel/shared/gen/cluster/v1/objects.ts";
import { rollbackSpecOf } from "@creel/shared/rollback";
import { withKeptReplicas } from "../../state/feature-state/scaling-rule.ts";
import { inBatches, type TaskRecord } from "../../state/store/mod.ts";

/** The reason why tasks are created or stopped, shown by `creel why`. */
export function newCause(kind: CauseKind, more: Partial<Omit<Cause, "kind" | "at">> = {}): Cause {
  return Cause.fromPartial({ kind, ...more });
}

export function createTasks(
  serviceId: string,
  tasks: NewTask[],
  cause: Cause,
  oldVersion?: number,
): Action[] {
  return inBatches(tasks).map((batch) => ({
    kind: {
      $case: "createTasks",
      value: { serviceId, tasks: batch, cause, ...(oldVersion && { oldVersion }) },
    },
  }));
}

export function adoptTasks(serviceId: string, taskIds: string[]): Action[] {
  return inBatches(taskIds).map((batch) => ({
    kind: { $case: "adoptTasks", value: { serviceId, taskIds: batch } },
  }));
}

/** `cause` is needed for states beyond RUNNING. */
export function setDesiredState(taskIds: string[], state: TaskState, cause?: Cause): Action[] {
  return inBatches(taskIds).map((batch) => ({
    kind: { $case: "setDesiredState", value: { taskIds: batch, state, cause } },
  }));
}

export function stopTasks(tasks: TaskRecord[], cause: Cause): Action[] {
  const ids = tasks.map(({ id }) => id);
  return setDesiredState(ids, TaskState.TASK_STATE_SHUTDOWN, cause);
}

/** Stores a changed copy of the cluster object, unless the original has changed in the meantime. */
export function putCluster(cluster: Cluster): Action {
  return { kind: { $case: "putCluster", value: { cluster, ifVersion: cluster.meta?.version ?? 0 } } };
}

/** Stores a new service, or a changed copy unless the original has changed in the meantime. */
export function putService(service: Service, updateStatus?: UpdateStatus): Action {
  const ifVersion = service.meta?.version ?? 0;
  return { kind: { $case: "putService", value: { service, ifVersion, updateStatus } } };
}

export function startedUpdate(now: Millis): UpdateStatus {
  return { state: "updating", startedAt: now, completedAt: 0, message: "update in progress" };
}

/** Restores the service's previous spec. */
export function rollBack(service: Service, updateStatus: UpdateStatus): Action {
  return putService({ ...service, spec: restoredSpec(service)!, previousSpec: undefined }, updateStatus);
}

/** The spec that a rollback restores: the previous one, with `rolledBackFrom` set and the autoscaled replica count preserved. */
export function restoredSpec(service: Service, skipScaling = false): ServiceSpec | undefined {
  const [spec, previousSpec] = [service.spec, rollbackSpecOf(service, skipScaling)];
  if (!previousSpec) return undefined;
  const image = spec?.task?.container?.image;
  const restored = withKeptReplicas(previousSpec, spec);
  return previousSpec.task?.container?.image !== image ? { ...restored, rolledBackFrom: image } : restored;
}
