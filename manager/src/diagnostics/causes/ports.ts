import type { WhyCause } from "@creel/shared";
import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { missingPorts } from "../../orchestration/loops/readiness/required-ports.ts";
import { findPortFailures, mayServePort, type PortFailure, targetPorts } from "../../state/serving/ports.ts";
import {
  acceptsTraffic,
  conditionText,
  isReady,
  type StoreView,
  type TaskRecord,
} from "../../state/store/mod.ts";
import { newCause, taskName } from "./format.ts";

/** The running tasks of a service that do not serve a port. */
export function currentPortFailures(view: StoreView, service: Service): PortFailure[] {
  return findPortFailures(service, observedTasks(view, service));
}

/** A cause for each running task that has a port failure or does not listen on a published port. */
export function portCauses(view: StoreView, service: Service): WhyCause[] {
  const failures = new Map(currentPortFailures(view, service).map(({ task, port }) => [task, port]));
  const targets = [...targetPorts(service.spec).values()];
  return observedTasks(view, service).flatMap((task) => {
    const isCurrent = task.specVersion === service.specVersion;
    const port = failures.get(task) ?? targets.find((each) => isCurrent && !mayServePort(task, each));
    if (port === undefined) return [];
    return newCause("not-listening", task.statusAt, conditionText({ task, port }), {
      tasks: [taskName(view, task)],
    });
  });
}

/** Names a ready task that lacks a port. Undefined if all serve those that they should, or that their predecessors did. */
export function portWarning(view: StoreView, service: Service): string | undefined {
  const lost = observedTasks(view, service).flatMap((task) => {
    const missing = task.specVersion === service.specVersion && missingPorts(view, service, task);
    return missing ? { task, port: missing.ports[0] } : [];
  });
  const [first] = [...currentPortFailures(view, service), ...lost];
  return first && `${taskName(view, first.task)} ${conditionText(first)}`;
}

function observedTasks(view: StoreView, { id }: Service): TaskRecord[] {
  return view.recordsOfService(id).filter((task) => acceptsTraffic(task) && isReady(view.node(task.nodeId)));
}
