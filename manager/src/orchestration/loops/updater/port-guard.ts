// An update goes on only while its new tasks serve the ports that the old ones did.
//
// | the new task                                                    | fails after                                    |
// |-----------------------------------------------------------------|------------------------------------------------|
// | may be starting                                                 | `slow`                                         |
// | listens elsewhere; the port is down, and the old start is known | `outage` without a change, plus the old starts |
// | listens elsewhere, otherwise                                    | `elsewhere`, likewise                          |
import { isDeepStrictEqual } from "node:util";
import { type Millis, maxOf } from "@creel/shared";
import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { dataOfOtherImage } from "@creel/shared/volume-mounts";
import { updatePlanOf } from "../../../state/feature-state/mod.ts";
import {
  acceptsTraffic,
  conditionText,
  errorCodeOf,
  isLive,
  isMisdirected,
  mayServePort,
  type PortFault,
  type PortRegression,
  portCondition,
  portFaults,
  portRegressions,
  type StoreView,
  secondsToOpen,
  type TaskRecord,
} from "../../../state/store/mod.ts";
import { updateSettings } from "./settings.ts";

const OPENING_MS = { outage: 10_000, elsewhere: 45_000, slow: 5 * 60_000 };
/** A start may take this many times as long as the old version's. */
const OLD_STARTS = 3;

/** A port for which an update waits. */
export interface AwaitedPort {
  task: TaskRecord;
  obstacle: string;
  /** The update has stopped the last task that served it. */
  isDown: boolean;
  /** When the task counts as failed. */
  until: Millis;
}

/** What keeps started tasks of the current version from replacing old ones, the earliest deadline first. */
export function awaitedPorts(view: StoreView, service: Service): AwaitedPort[] {
  const { updateStatus: status, specVersion } = service;
  const tasks = view.recordsOfService(service.id);
  const running = tasks.filter(acceptsTraffic);
  const isNew = (task: TaskRecord): boolean => task.specVersion === specVersion;
  const wasRunning = (task: TaskRecord): boolean =>
    acceptsTraffic(task) || (task.runningSince > 0 && (task.stoppedBy?.at ?? 0) >= (status?.startedAt ?? 0));
  const isGuarded = status?.state === "updating" && !isForced(view, service);
  const old = isGuarded ? tasks.filter((task) => !isNew(task) && wasRunning(task)) : [];
  return tasks
    .filter((task) => isNew(task) && isLive(task))
    .flatMap((task): AwaitedPort[] => {
      const faults = isGuarded
        ? portRegressions(service, old, task).filter((fault) => !isStandby(fault, old, running))
        : [];
      if (faults.length === 0) return unanswered(service, task, old.length > 0 && running.length === 0);
      return faults.map((fault) => {
        const isDown = !running.some((each) => mayServePort(each, isNew(each) ? fault.port : fault.oldPort));
        return {
          task,
          obstacle: `it ${conditionText(fault)}`,
          isDown,
          until: deadlineOf(service, fault, old, isDown),
        };
      });
    })
    .sort((a, b) => a.until - b.until);
}

/** Whether a failed update rolls back although its settings say to pause. As in a deployment, data is not downgraded. */
export function mustRestore(view: StoreView, service: Service): boolean {
  const { spec, previousSpec = spec } = service;
  return (
    dataOfOtherImage(previousSpec.task, spec.task).length === 0 &&
    awaitedPorts(view, service).some(({ isDown }) => isDown)
  );
}

/** Whether a task with no old version to compare listens elsewhere. A port that its image exposes may yet be opened. */
export function listensElsewhere(service: Service, task: TaskRecord): boolean {
  return portFaults(service, [task]).some(
    ({ port, mayBeStarting }) =>
      portCondition(task, port) === "loopback" ||
      (!mayBeStarting && port !== 0 && !task.listeners?.exposed.includes(port)),
  );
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

/** A task that does not respond on its route, where listeners cannot be compared or do not explain it. */
function unanswered(service: Service, task: TaskRecord, isDown: boolean): AwaitedPort[] {
  if (errorCodeOf(task) !== "unreachable") return [];
  const limit = extended(service, OPENING_MS[isMisdirected(task) ? "elsewhere" : "slow"]);
  return [{ task, obstacle: task.err, isDown, until: task.updatedAt + limit }];
}

function deadlineOf(service: Service, fault: PortRegression, old: TaskRecord[], isDown: boolean): Millis {
  const { task, port, oldPort, mayBeStarting } = fault;
  // the times count from when the health check passed
  const seconds = old
    .filter(({ spec }) => isDeepStrictEqual(spec.container.healthcheck, task.spec.container.healthcheck))
    .flatMap((each) => secondsToOpen(each, oldPort) ?? []);
  const allowance = OLD_STARTS * maxOf(seconds, 0) * 1000;
  const limit = OPENING_MS[isDown && seconds.length > 0 ? "outage" : "elsewhere"];
  const settled = task.updatedAt + extended(service, limit + allowance);
  if (portCondition(task, port) === "stopped") return settled;
  const latest =
    (task.runningSince || task.updatedAt) + extended(service, Math.max(OPENING_MS.slow, allowance));
  return mayBeStarting ? latest : Math.min(settled, latest);
}

/** Adds what the user has said about the time that a start takes. */
function extended(service: Service, limit: Millis): Millis {
  const startPeriod = (service.spec.task.container.healthcheck?.startPeriodNanos ?? 0) / 1e6;
  return Math.max(limit + startPeriod, updateSettings(service).monitor);
}
