// A change of labels replaces no task, so nothing else would notice a route that leads to a port on which the tasks do not listen.

import type { Millis } from "@creel/shared";
import {
  PortTrial,
  type Service,
  type ServiceSpec,
  UpdateStatus,
} from "@creel/shared/gen/cluster/v1/objects.ts";
import { policyOf } from "@creel/shared/policy";
import { acceptsTraffic, canAskTasks, isUpdating, type StoreView, type TaskRecord } from "../../store/mod.ts";
import type { Failure } from "./failures.ts";

/** An update waits no longer for nodes that do not say whether their tasks can be reached. */
const TRIAL_TIMEOUT_MS = 30_000;

const routesToTasks = (spec: ServiceSpec | undefined) =>
  policyOf(spec).routes.filter(({ redirect }) => redirect === "");

const askableTasks = (view: StoreView, { id }: Service): TaskRecord[] =>
  view.recordsOfService(id).filter((task) => acceptsTraffic(task) && canAskTasks(view.node(task.nodeId)));

/** The status with which an update to `next` begins: `status`, with a trial if routes get a new way to running tasks. */
export function withPortTrial(
  view: StoreView,
  service: Service,
  next: ServiceSpec,
  now: Millis,
  status: UpdateStatus | undefined,
): UpdateStatus | undefined {
  const known = routesToTasks(service.spec);
  // what has not passed is tried again by any further update
  const open = service.updateStatus?.portTrial?.ports ?? [];
  const ports = routesToTasks(next)
    .filter(
      ({ port, h2c }) => open.includes(port) || !known.some((each) => each.port === port && each.h2c === h2c),
    )
    .map(({ port }) => port);
  if (ports.length === 0 || askableTasks(view, service).length === 0) return status;
  return {
    ...(status ??
      UpdateStatus.fromPartial({ state: "updating", message: "update in progress", startedAt: now })),
    portTrial: PortTrial.fromPartial({ ports: [...new Set(ports)] }),
  };
}

/** The tasks that the service's trial still has to ask: those that the update keeps. New ones are asked before they count as running. */
export function tasksOnTrial(view: StoreView, service: Service): TaskRecord[] {
  const { portTrial: trial, startedAt = 0 } = service.updateStatus ?? {};
  if (!isUpdating(service) || !trial?.ports.length || trial.taskId !== "") return [];
  return askableTasks(view, service).filter(
    (task) => task.specVersion === service.specVersion && task.runningSince <= startedAt,
  );
}

/** Until when the update waits for its trial; 0 if it does not. */
export function trialUntil(view: StoreView, service: Service): Millis {
  return tasksOnTrial(view, service).length > 0
    ? (service.updateStatus?.startedAt ?? 0) + TRIAL_TIMEOUT_MS
    : 0;
}

/** What the trial has found. */
export function failureOfTrial(view: StoreView, { updateStatus }: Service): Failure | undefined {
  const trial = updateStatus?.portTrial;
  const task = trial?.ports.length ? view.record(trial.taskId) : undefined;
  return task && { task, text: `cannot be reached: ${trial?.obstacle}` };
}

/** For an update that is over, or goes back: nothing is left to try. */
export function withoutOpenPorts(status: UpdateStatus): UpdateStatus {
  return status.portTrial ? { ...status, portTrial: { ...status.portTrial, ports: [] } } : status;
}
