// The one verdict on tasks that have started but are not ready: why, until when, and what happens then.
// docs/contributors/models.md has its table.

import type { Millis } from "@creel/shared";
import { type Service, TaskError, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { policyOf } from "@creel/shared/policy";
import { defaultPort } from "@creel/shared/port-condition";
import { isSameTask } from "@creel/shared/spec-differences";
import { updatePlanOf } from "../../../state/feature-state/mod.ts";
import { fixedPorts, mayServePort } from "../../../state/serving/ports.ts";
import {
  awaitsPorts,
  conditionText,
  errorCodeOf,
  isLive,
  isMisdirected,
  isNeverHealthy,
  portCondition,
  type StoreView,
  type TaskRecord,
  writesData,
} from "../../../state/store/mod.ts";
import { isRollback, updateSettings } from "../update-settings.ts";
import { awaitedPorts, predecessorOf } from "./required-ports.ts";

export const DEADLINE_MS = { short: 45_000, long: 5 * 60_000 };
const WORKER_ADVICE = ". If it need not listen, set the label creel.role=worker";

/** Why a task that has started is not ready. */
export interface StartWait {
  task: TaskRecord;
  /** It lacks a required port, does not respond on its route, or has used up the retries of its health check. */
  kind: "port" | "route" | "health";
  reason: string;
  /** How to override the deadline, as a suffix for `reason`. */
  advice: string;
  /** Infinite if only the command's timeout or the task's node ends the wait. */
  until: Millis;
  /** At the deadline the update fails. Otherwise the task then counts as ready. */
  failsUpdate: boolean;
}

/** The waits of the tasks of the service's current version, earliest deadline first. */
export function startWaits(view: StoreView, service: Service): StartWait[] {
  return view
    .recordsOfService(service.id)
    .flatMap((task) => (task.specVersion === service.specVersion && startWait(view, service, task)) || [])
    .sort((a, b) => a.until - b.until || 0);
}

export function startWait(view: StoreView, service: Service, task: TaskRecord): StartWait | undefined {
  if (task.state !== TaskState.TASK_STATE_STARTING || !isLive(task)) return undefined;
  if (awaitsPorts(task)) return portWait(view, service, task);
  if (errorCodeOf(task) === "unreachable") return routeWait(view, service, task);
  if (!isNeverHealthy(task)) return undefined;
  // a database listens during its crash recovery
  const hasFailed = task.errCode === TaskError.TASK_ERROR_LISTENS_UNHEALTHY && !writesData(task);
  const until = hasFailed ? task.updatedAt : Infinity;
  return { task, kind: "health", reason: task.err, advice: "", until, failsUpdate: true };
}

function portWait(view: StoreView, service: Service, task: TaskRecord): StartWait | undefined {
  const missing = awaitedPorts(view, service, task);
  if (!missing) return undefined;
  const { predecessor, ports, isDeclared } = missing;
  const isChanged = !isSameTask(predecessor.spec, task.spec, ["forceUpdate"]);
  const isUpdate = isChanged && !isRollback(service) && service.updateStatus?.state !== "completed";
  const isOverridden = isUpdate && isForced(view, service);
  const failsUpdate = isUpdate && isDeclared && !isOverridden;
  // a new version may have no use for an undeclared port, unless other services switch over to it
  const mayBeIntended = isChanged && !isDeclared && !updatePlanOf(view, service).needsClearance;
  const isShort = isOverridden || mayBeIntended || isSuspect(service, task, ports[0], predecessor);
  return {
    task,
    kind: "port",
    reason: `it ${conditionText({ task, port: ports[0] })}`,
    advice: failsUpdate ? overrides(view, service) : isChanged && !isDeclared ? WORKER_ADVICE : "",
    until: deadlineOf(service, task, task.statusAt, isShort),
    failsUpdate,
  };
}

/** Only its node can make such a task ready, so no override does. */
function routeWait(view: StoreView, service: Service, task: TaskRecord): StartWait {
  const { routes } = policyOf(service.spec);
  const port = routes.find((each) => !each.redirect && !mayServePort(task, each.port))?.port ?? 0;
  const listensElsewhere = task.errCode === TaskError.TASK_ERROR_LISTENS_ELSEWHERE;
  const isShort = listensElsewhere
    ? isSuspect(service, task, port, predecessorOf(view, service, task))
    : isMisdirected(task);
  const option = updatePlanOf(view, service).isSupervised ? "--timeout" : "--update-monitor";
  return {
    task,
    kind: "route",
    reason: task.err,
    advice: listensElsewhere ? `. If it opens the port later, use a longer ${option}` : "",
    until: deadlineOf(service, task, task.updatedAt, isShort),
    failsUpdate: true,
  };
}

/** Whether the task seems to listen elsewhere. Another port is too weak a sign to hurry while the predecessor still serves. */
function isSuspect(
  service: Service,
  task: TaskRecord,
  port: number,
  predecessor: TaskRecord | undefined,
): boolean {
  if (portCondition(task, port) === "loopback") return true;
  if (predecessor ? isLive(predecessor) : task.listeners?.exposed.includes(port || defaultPort(task)))
    return false;
  return (
    !task.listeners || fixedPorts(service, task).some((each) => !predecessor?.listeners?.open.includes(each))
  );
}

/** The short deadline restarts when the task's listeners change. */
function deadlineOf(service: Service, task: TaskRecord, since: Millis, isShort: boolean): Millis {
  const startPeriod = (task.spec.container.healthcheck?.startPeriodNanos ?? 0) / 1e6;
  const extended = (ms: Millis): Millis => Math.max(ms + startPeriod, updateSettings(service).monitor);
  const long = since + extended(DEADLINE_MS.long);
  return isShort ? Math.min(long, task.updatedAt + extended(DEADLINE_MS.short)) : long;
}

/** By `--force`, by the failure action `continue`, or by a deployment that has skipped or passed its probation. */
function isForced(view: StoreView, service: Service): boolean {
  const { spec, previousSpec = spec, updateStatus } = service;
  if (updateSettings(service).failureAction === "continue") return true;
  const { isSupervised, staysOpen } = updatePlanOf(view, service);
  if (isSupervised) return !staysOpen;
  return !updateStatus?.restart && spec.task.forceUpdate > previousSpec.task.forceUpdate;
}

function overrides(view: StoreView, service: Service): string {
  return updatePlanOf(view, service).isSupervised
    ? ". To deploy it anyway: creel up --now; to wait longer: --timeout"
    : ". To update anyway: --force; to wait longer: --update-monitor";
}
