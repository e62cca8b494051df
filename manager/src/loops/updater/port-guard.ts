// An update goes on only while its new tasks serve the ports that the old ones did.
import type { Millis } from "@creel/shared";
import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { policyOf } from "@creel/shared/policy";
import {
  acceptsTraffic,
  type PortFault,
  portCondition,
  portRegression,
  type StoreView,
  type TaskRecord,
  updatePlanOf,
} from "../../store/mod.ts";
import type { Failure } from "./failures.ts";
import { updateSettings } from "./settings.ts";

/** How long a running task may take to open a port: if it listens somewhere else, and if it may only be slow. */
const OPENING_MS = { elsewhere: 20_000, slow: 5 * 60_000 };

/** A port for which an update waits. */
export interface AwaitedPort extends PortFault {
  /** When the task counts as failed. */
  until: Millis;
}

/** The new tasks that run, but cannot replace old ones yet. */
export function awaitedPorts(view: StoreView, service: Service): AwaitedPort[] {
  const { updateStatus: status, specVersion } = service;
  if (status?.state !== "updating" || isForced(view, service)) return [];
  const tasks = view.recordsOfService(service.id);
  const running = tasks.filter(acceptsTraffic);
  const old = tasks.filter(
    (task) =>
      task.specVersion !== specVersion &&
      (acceptsTraffic(task) || (task.stoppedBy?.at ?? 0) >= status.startedAt),
  );
  return running
    .filter((task) => task.specVersion === specVersion)
    .flatMap((task) => portRegression(service, old, task) ?? [])
    .filter((fault) => !isStandby(fault, old, running))
    .map((fault) => ({ ...fault, until: deadlineOf(service, fault) }));
}

/**
 * Whether an update that fails for a port goes back although its settings say to pause: it has stopped the last task that served. A
 * service with data stays, because the new version may have converted it.
 */
export function mustRestore(view: StoreView, service: Service, { isKept }: Failure): boolean {
  // Only a published port has changed, so there is nothing to lose.
  if (isKept) return policyOf(service.spec).routes.length === 0 && !updatePlanOf(view, service).isSupervised;
  const faulty = new Set(awaitedPorts(view, service).map(({ task }) => task));
  if (faulty.size === 0 || policyOf(service.spec).data.written.length > 0) return false;
  return view
    .recordsOfService(service.id)
    .filter(acceptsTraffic)
    .every((task) => faulty.has(task));
}

/** By `--force`, by a deployment that has skipped or passed its probation, or by the failure action `continue`. */
function isForced(view: StoreView, service: Service): boolean {
  const { spec, previousSpec = spec, updateStatus } = service;
  if (updateSettings(service).failureAction === "continue") return true;
  const { isSupervised, staysOpen } = updatePlanOf(view, service);
  if (isSupervised) return !staysOpen;
  return !updateStatus?.restart && spec.task.forceUpdate > previousSpec.task.forceUpdate;
}

/** Of some services only the active replica listens. The old version shows that. */
function isStandby({ port, mayBeStarting }: PortFault, old: TaskRecord[], running: TaskRecord[]): boolean {
  const before = new Set(old.map((task) => portCondition(task, port)));
  const isServed = running.some((task) => portCondition(task, port) === "serving");
  return mayBeStarting && isServed && before.has("serving") && before.has("closed");
}

function deadlineOf(service: Service, { task, port, mayBeStarting }: PortFault): Millis {
  const since = portCondition(task, port) === "stopped" ? task.updatedAt : task.runningSince;
  return since + Math.max(OPENING_MS[mayBeStarting ? "slow" : "elsewhere"], updateSettings(service).monitor);
}
