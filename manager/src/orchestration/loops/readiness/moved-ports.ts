// An update may change the target of a route or published port. Its status then lists the new ports, which its tasks must serve.

import type { Millis } from "@creel/shared";
import {
  PortTrial,
  type Service,
  type ServiceSpec,
  type UpdateStatus,
} from "@creel/shared/gen/cluster/v1/objects.ts";
import { policyOf } from "@creel/shared/policy";
import { mayServePort, targetPorts } from "../../../state/serving/ports.ts";
import { acceptsTraffic, portCondition, type StoreView, type TaskRecord } from "../../../state/store/mod.ts";
import { startedUpdate } from "../actions.ts";

/** The status with which an update to `next` begins: `status`, with the ports that the running tasks must now serve. */
export function withMovedPorts(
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

/** Pairs each target port of `after` with the one it replaces. So are one removed and one added published port. */
function targetChanges(
  before: ServiceSpec | undefined,
  after: ServiceSpec,
): { from?: number | undefined; to: number }[] {
  const [earlier, targets] = [targetPorts(before), targetPorts(after)];
  const onlyIn = (one: Map<string, number>, other: Map<string, number>): [string, number][] =>
    [...one].filter(([key]) => !other.has(key) && !key.startsWith("route "));
  const [removed, added] = [onlyIn(earlier, targets), onlyIn(targets, earlier)];
  if (removed[0] && added[0] && removed.length + added.length === 2) earlier.set(added[0][0], removed[0][1]);
  return [...targets].map(([key, to]) => ({ from: earlier.get(key), to }));
}

/** A new port that none of the tasks that the update keeps serves. `isDown`: they did serve the port that it replaces. */
export function unservedMovedPort(
  view: StoreView,
  service: Service,
): { task: TaskRecord; port: number; isDown: boolean } | undefined {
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
  const changes = targetChanges(service.previousSpec, service.spec);
  return { task, port, isDown: changes.some(({ to, from = to }) => isServed(from) && !isServed(to)) };
}

/** Clears the pending ports, for an update that has completed or is rolling back. */
export function withoutPendingPorts(status: UpdateStatus): UpdateStatus {
  return status.portTrial ? { ...status, portTrial: { ...status.portTrial, ports: [] } } : status;
}
