import type { Millis } from "@creel/shared";
import { CauseKind, type Service, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { failedAtStartup, STARTUP_PERIOD } from "../../orchestration/loops/restart-policy.ts";
import { byAge, slotsOf } from "../../orchestration/loops/slots.ts";
import { fitsSpec } from "../../orchestration/scheduler/mod.ts";
import {
  acceptsTasks,
  errorCodeOf,
  findPortClash,
  hasFailed,
  isFinished,
  isPerNode,
  isWanted,
  lacksCommand,
  type StoreView,
  type TaskRecord,
  withRequestedPorts,
} from "../../state/store/mod.ts";
import { terminationCode, type VerdictCause } from "./cause.ts";
import { failureText } from "./format.ts";
import { isCurrentTask } from "./progress.ts";

/** A task that stays unscheduled for this long is unlikely to get a node. */
const UNPLACED_MS = 5_000;
/** Grace period for another service of the stack to release a port, since clients update services one by one. */
const PORT_RELEASE_GRACE_MS = 3_000;
/**
 * Consecutive tasks that could not be set up (no such image, no such mount). With more suitable nodes than this, each of
 * them may fail once.
 */
const MAX_REJECTIONS = 3;
/** Consecutive tasks that failed at their start. */
const MAX_FAILURES = 5;

/**
 * Why a service cannot reach its desired state without intervention: no node can run a task, a task repeatedly fails at
 * startup, or a failed task is not restarted. Undefined if the service has reached that state, or while any task still makes
 * progress. `only` restricts the check to some tasks, whose wait for a node counts from `only.since`.
 */
export function stuckCause(
  view: StoreView,
  service: Service,
  now: Millis,
  only?: { tasks: TaskRecord[]; since: Millis },
): VerdictCause | undefined {
  const mayBeReleased = now - (service.meta?.updatedAt ?? 0) < PORT_RELEASE_GRACE_MS;
  const port = only || mayBeReleased ? "" : awaitedPortText(view, service);
  let cause: VerdictCause | undefined = port === "" ? undefined : { code: "port-taken", text: port };
  const maxRejections = () => {
    if (isPerNode(service)) return MAX_REJECTIONS;
    const suitable = view.nodes().filter((node) => acceptsTasks(node) && fitsSpec(service.spec.task, node));
    return Math.max(MAX_REJECTIONS, suitable.length);
  };
  // finished tasks of an earlier spec or run are irrelevant
  const isRelevant = (task: TaskRecord) => !isFinished(task) || isCurrentTask(service, task);
  const chosen = new Set(only?.tasks);
  for (const tasks of slotsOf(view, service).values()) {
    // an unscheduled task of an earlier spec is about to be replaced
    const isOutdated = tasks.some((task) => isWanted(task) && task.specVersion !== service.specVersion);
    const slot = evaluateSlot(
      tasks.filter(only ? (task) => chosen.has(task) : isRelevant),
      only?.since ?? (isOutdated ? (service.meta?.updatedAt ?? 0) : 0),
      now,
      maxRejections,
    );
    if (slot === "pending") return undefined;
    if (slot !== "done") cause ??= slot;
  }
  return cause;
}

/** Describes the published port that another service has yet to release; empty if none. */
export function awaitedPortText(view: StoreView, { id, spec }: Service): string {
  if (!spec?.endpoint?.ports.some(({ awaitedPort }) => awaitedPort)) return "";
  const clash = findPortClash(view.services(), id, withRequestedPorts(spec), {
    ingressOnly: false,
    view,
  });
  return clash
    ? `port ${clash.port} is published by service ${clash.service}: one of them needs another port`
    : "";
}

/** Returns "done" if the slot has reached its desired state, "pending" if it still may, or else why it is stuck. */
function evaluateSlot(
  tasks: TaskRecord[],
  since: Millis,
  now: Millis,
  maxRejections: () => number,
): "done" | "pending" | VerdictCause {
  const task = tasks.filter(isWanted).sort(byAge).at(-1);
  if (!task) return finalFailure(tasks) ?? "done";
  if (task.state === TaskState.TASK_STATE_COMPLETE) return "done";
  if (task.state === TaskState.TASK_STATE_RUNNING && now - task.runningSince >= STARTUP_PERIOD) return "done";
  const code = errorCodeOf(task);
  if (code === "no-address" || code === "no-place")
    return now - Math.max(task.statusAt, since) >= UNPLACED_MS ? { code, text: task.err } : "pending";
  return (
    repeatedFailure(tasks, task, maxRejections) ??
    (task.state === TaskState.TASK_STATE_RUNNING && !code ? "done" : "pending")
  );
}

/** For a slot without a desired task: the failure of the last task if it is not restarted. */
function finalFailure(tasks: TaskRecord[]): VerdictCause | undefined {
  const task = tasks.at(-1);
  if (!task || !hasFailed(task) || task.desiredState !== TaskState.TASK_STATE_SHUTDOWN) return undefined;
  return {
    code: terminationCode(task),
    text: `${failureText(task.err)}; its restart policy prevents a restart`,
    task,
  };
}

/** The failure that made the managers restart the task, once it has happened often enough. */
function repeatedFailure(
  tasks: TaskRecord[],
  { madeBy }: TaskRecord,
  maxRejections: () => number,
): VerdictCause | undefined {
  if (madeBy?.kind !== CauseKind.CAUSE_RESTART) return undefined;
  const task = tasks.findLast(hasFailed);
  if (!task) return undefined;
  const code = terminationCode(task);
  // Another service may yet put the command into a mount.
  const isHopeless = lacksCommand(task) && task.spec.container.mounts.length === 0;
  const maxFailures = isHopeless ? Math.min(maxRejections(), MAX_FAILURES) : MAX_FAILURES;
  const isRepeated =
    code === "rejected"
      ? madeBy.count >= maxRejections()
      : failedAtStartup(task) && madeBy.count >= maxFailures;
  return isRepeated
    ? { code, text: `${failureText(task.err)} (${madeBy.count} times in a row)`, task }
    : undefined;
}
