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
  findPortFailures,
  isLive,
  isMisdirected,
  mayServePort,
  type PortFailure,
  type PortRegression,
  portCondition,
  portRegressions,
  type StoreView,
  secondsToOpen,
  type TaskRecord,
} from "../../../state/store/mod.ts";
import { updateSettings } from "./settings.ts";

const PORT_TIMEOUT_MS = { outage: 10_000, elsewhere: 45_000, slow: 5 * 60_000 };
/** A start may take this many times as long as the old version's. */
const START_TIME_FACTOR = 3;

/** A port for which an update waits. */
export interface AwaitedPort {
  task: TaskRecord;
  reason: string;
  /** The update has stopped the last task that served it. */
  isDown: boolean;
  /** When the task counts as failed. */
  until: Millis;
}

/** The ports that new tasks must serve before they replace old ones, earliest deadline first. */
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
      const regressions = isGuarded
        ? portRegressions(service, old, task).filter((regression) => !isStandby(regression, old, running))
        : [];
      if (regressions.length === 0)
        return unresponsivePorts(service, task, old.length > 0 && running.length === 0);
      return regressions.map((regression) => {
        const isDown = !running.some((each) =>
          mayServePort(each, isNew(each) ? regression.port : regression.oldPort),
        );
        return {
          task,
          reason: `it ${conditionText(regression)}`,
          isDown,
          until: deadlineOf(service, regression, old, isDown),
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

/**
 * Whether a task that has no old version to compare with listens on the wrong port or address. A port that its image exposes
 * may still be opened.
 */
export function listensElsewhere(service: Service, task: TaskRecord): boolean {
  return findPortFailures(service, [task]).some(
    ({ port, mayBeStarting }) =>
      portCondition(task, port) === "loopback" ||
      (!mayBeStarting && port !== 0 && !task.listeners?.exposed.includes(port)),
  );
}

/**
 * Whether the guard is bypassed: by `--force`, by a deployment that skipped or passed its probation, or by the failure action
 * `continue`.
 */
function isForced(view: StoreView, service: Service): boolean {
  const { spec, previousSpec = spec, updateStatus } = service;
  if (updateSettings(service).failureAction === "continue") return true;
  const { isSupervised, staysOpen } = updatePlanOf(view, service);
  if (isSupervised) return !staysOpen;
  return !updateStatus?.restart && spec.task.forceUpdate > previousSpec.task.forceUpdate;
}

/** Detects an active/standby service, where only the active replica listens, from the behavior of the old version. */
function isStandby({ port, mayBeStarting }: PortFailure, old: TaskRecord[], running: TaskRecord[]): boolean {
  const before = new Set(old.map((task) => portCondition(task, port)));
  const isServed = running.some((task) => portCondition(task, port) === "serving");
  return mayBeStarting && isServed && before.has("serving") && before.has("closed");
}

/** Covers a task that does not respond on its route, when its listeners cannot be compared or show no regression. */
function unresponsivePorts(service: Service, task: TaskRecord, isDown: boolean): AwaitedPort[] {
  if (errorCodeOf(task) !== "unreachable") return [];
  const limit = extendTimeout(service, PORT_TIMEOUT_MS[isMisdirected(task) ? "elsewhere" : "slow"]);
  return [{ task, reason: task.err, isDown, until: task.updatedAt + limit }];
}

function deadlineOf(
  service: Service,
  regression: PortRegression,
  old: TaskRecord[],
  isDown: boolean,
): Millis {
  const { task, port, oldPort, mayBeStarting } = regression;
  // these durations start when the health check passes, so they are comparable only with the same check
  const seconds = old
    .filter(({ spec }) => isDeepStrictEqual(spec.container.healthcheck, task.spec.container.healthcheck))
    .flatMap((each) => secondsToOpen(each, oldPort) ?? []);
  const allowance = START_TIME_FACTOR * maxOf(seconds, 0) * 1000;
  const limit = PORT_TIMEOUT_MS[isDown && seconds.length > 0 ? "outage" : "elsewhere"];
  const settled = task.updatedAt + extendTimeout(service, limit + allowance);
  if (portCondition(task, port) === "stopped") return settled;
  const latest =
    (task.runningSince || task.updatedAt) + extendTimeout(service, Math.max(PORT_TIMEOUT_MS.slow, allowance));
  return mayBeStarting ? latest : Math.min(settled, latest);
}

/** Extends a timeout by the health check's start period, and to at least the update's `monitor` period. */
function extendTimeout(service: Service, limit: Millis): Millis {
  const startPeriod = (service.spec.task.container.healthcheck?.startPeriodNanos ?? 0) / 1e6;
  return Math.max(limit + startPeriod, updateSettings(service).monitor);
}
