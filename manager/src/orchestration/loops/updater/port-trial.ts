// Changing the target port of a route or published port replaces no task. A port trial checks that the existing tasks serve the
// new port.

import type { Millis } from "@creel/shared";
import {
  PortTrial,
  type Service,
  type ServiceSpec,
  type UpdateStatus,
} from "@creel/shared/gen/cluster/v1/objects.ts";
import { policyOf } from "@creel/shared/policy";
import { updatePlanOf } from "../../../state/feature-state/mod.ts";
import {
  acceptsTraffic,
  conditionText,
  mayServePort,
  portCondition,
  type StoreView,
  targetChanges,
} from "../../../state/store/mod.ts";
import { startedUpdate } from "../actions.ts";
import { portFailure, type UpdateTaskFailure } from "./failures.ts";

/** The status with which an update to `next` begins: `status`, with the ports that the running tasks must now serve. */
export function withPortTrial(
  view: StoreView,
  service: Service,
  next: ServiceSpec,
  now: Millis,
  status: UpdateStatus | undefined,
): UpdateStatus | undefined {
  const tasks = view.recordsOfService(service.id).filter((task) => acceptsTraffic(task) && task.listeners);
  // ports that have not passed carry over to the next update
  const pending = service.updateStatus?.portTrial?.ports ?? [];
  const known = routePorts(service.spec);
  const ports = routePorts(next).filter((port) => pending.includes(port) || !known.includes(port));
  // unlike a route, a published port may be unused, so it only has to work if it did
  const changes = next.update?.failureAction === "continue" ? [] : targetChanges(service.spec, next);
  for (const { from, to } of changes) {
    if (from === undefined) continue;
    const hasMoved = from !== to && tasks.some((task) => portCondition(task, from) === "serving");
    if (hasMoved || pending.includes(from)) ports.push(to);
  }
  if (ports.length === 0 || tasks.length === 0) return status;
  return {
    ...(status ?? startedUpdate(now)),
    portTrial: PortTrial.fromPartial({ ports: [...new Set(ports)] }),
  };
}

const routePorts = (spec: ServiceSpec): number[] =>
  policyOf(spec).routes.flatMap(({ redirect, port }) => (redirect === "" ? port : []));

/** Returns a failure if no existing task serves one of the trial's ports. */
export function failureOfTrial(view: StoreView, service: Service): UpdateTaskFailure | undefined {
  const { portTrial, startedAt = 0 } = service.updateStatus ?? {};
  if (!portTrial) return undefined;
  const kept = view
    .recordsOfService(service.id)
    .filter(
      (task) =>
        acceptsTraffic(task) && task.specVersion === service.specVersion && task.runningSince <= startedAt,
    );
  const [task] = kept;
  const isServed = (port: number): boolean => kept.some((each) => mayServePort(each, port));
  const port = portTrial.ports.find((each) => !isServed(each));
  if (!task || port === undefined) return undefined;
  const isDown = targetChanges(service.previousSpec, service.spec).some(
    ({ to, from = to }) => isServed(from) && !isServed(to),
  );
  const mustRestore = isDown && !updatePlanOf(view, service).isSupervised;
  return { ...portFailure(task, `it ${conditionText({ task, port })}`), isKept: true, mustRestore };
}

/** Clears the trial's pending ports, for an update that has completed or is rolling back. */
export function withoutPendingPorts(status: UpdateStatus): UpdateStatus {
  return status.portTrial ? { ...status, portTrial: { ...status.portTrial, ports: [] } } : status;
}
