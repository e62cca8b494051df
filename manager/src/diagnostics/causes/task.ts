import { append, type Millis, type Why, type WhyCause } from "@creel/shared";
import { type Cause, CauseKind, type Service, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { startTimeOf } from "../../orchestration/loops/restart/restart.ts";
import { byAge, tasksInSlot } from "../../orchestration/loops/slots.ts";
import {
  conditionText,
  hasFailed,
  isFinished,
  isWanted,
  type StoreView,
  type TaskRecord,
} from "../../state/store/mod.ts";
import { creationText, newCause, nodeName, stopText, taskName, terminationText } from "./format.ts";
import { unavailableText, unplacedText } from "./placement.ts";
import { currentPortFailures } from "./ports.ts";
import { unhealthyCause } from "./unhealthy.ts";

/** Earlier tasks of the slot that are explained too. */
const MAX_PREDECESSORS = 20;

/** Explains a task: its state, why it was created, and how the earlier tasks of its slot ended. */
export function whyTask(view: StoreView, task: TaskRecord, now: Millis): Why {
  const service = view.service(task.serviceId);
  const causes = presentCauses(view, task, now, new Map());
  const portFailure = service && currentPortFailures(view, service).find((each) => each.task.id === task.id);
  if (portFailure) causes.unshift(newCause("not-listening", task.statusAt, conditionText(portFailure)));
  append(causes, pastCauses(view, task));
  for (const before of predecessors(view, service, task)) {
    const past = pastCauses(view, before).filter(({ code }) => code !== "restarted");
    append(causes, [...terminationCauses(view, before), ...past]);
  }
  const summary = `${taskName(view, task)} ${stateText(view, task)}`;
  return { kind: "task", id: task.id, name: taskName(view, task), now, summary, stuck: "", causes };
}

/** Explanations of one service's unschedulable tasks, keyed by spec version, node and scheduler error. */
export type WhyCache = Map<string, string>;

/** Why a task does not run, or on which node it runs. */
export function presentCauses(view: StoreView, task: TaskRecord, now: Millis, cache: WhyCache): WhyCause[] {
  if (isFinished(task)) return terminationCauses(view, task);
  const on = nodeName(view, task.nodeId);
  const at = task.statusAt;
  if (!isWanted(task)) return [];
  if (task.state <= TaskState.TASK_STATE_PENDING) {
    if (task.err === "") return [];
    if (task.state < TaskState.TASK_STATE_PENDING) return [newCause("no-address", at, task.err)];
    const key = `${task.specVersion} ${task.nodeId} ${task.err}`;
    const text = cache.getOrInsertComputed(key, () => unplacedText(view, task, now));
    return [newCause("no-place", at, text)];
  }
  if (unavailableText(view.node(task.nodeId)) === "is down")
    return [newCause("node-state", at, `${on} is down`)];
  if (task.desiredState === TaskState.TASK_STATE_READY) return [waitCause(view, task)];
  switch (task.state) {
    case TaskState.TASK_STATE_RUNNING:
      if (task.err !== "") return [unhealthyCause(view, task, now)];
      return [newCause("running", task.runningSince || at, `runs on ${on}`)];
    case TaskState.TASK_STATE_STARTING:
      return [newCause("starting", at, startingText(task, on))];
    case TaskState.TASK_STATE_ASSIGNED:
      return [newCause("preparing", at, `${on} has not accepted it yet`)];
    default:
      return [newCause("preparing", at, `${on} is preparing it: ${task.err || "image, mounts, networks"}`)];
  }
}

function startingText(task: TaskRecord, on: string): string {
  if (task.err !== "") return `is not ready on ${on}: ${task.err}`;
  const check = task.spec.container?.healthcheck;
  const checked = check !== undefined && check.test.length > 0 && check.test[0] !== "NONE";
  return checked ? `is starting on ${on}; its health check has not passed yet` : `is starting on ${on}`;
}

/** A task in desired state READY waits for the restart delay, or for the previous task to stop. */
function waitCause(view: StoreView, task: TaskRecord): WhyCause {
  const until = startTimeOf(view, task);
  const { createdAt } = task;
  if (task.madeBy?.kind === CauseKind.CAUSE_RESTART && Number.isFinite(until)) {
    return newCause("restart-delay", createdAt, "is waiting for the restart delay", { until });
  }
  return newCause("turn", createdAt, "is waiting for the old container to stop");
}

/** Points to the task's log if it has crashed. */
export function crashLogOf(task: TaskRecord | undefined): Pick<WhyCause, "failedTaskId"> {
  return task?.state === TaskState.TASK_STATE_FAILED ? { failedTaskId: task.id } : {};
}

/** How a finished task ended. */
function terminationCauses(view: StoreView, task: TaskRecord): WhyCause[] {
  if (!isFinished(task)) return [];
  if (hasFailed(task)) {
    const code = task.state === TaskState.TASK_STATE_REJECTED ? "rejected" : "failed";
    return [newCause(code, task.statusAt, terminationText(view, task), crashLogOf(task))];
  }
  const code = task.state === TaskState.TASK_STATE_COMPLETE ? "completed" : "stopped";
  return [newCause(code, task.statusAt, terminationText(view, task))];
}

/** Why a task was stopped, and why it was created. */
export function pastCauses(view: StoreView, task: TaskRecord): WhyCause[] {
  const causes: WhyCause[] = [];
  const stopped = task.stoppedBy && stopText(view, task.stoppedBy);
  if (task.stoppedBy && stopped) causes.push(newCause("stopped", task.stoppedBy.at, `stopped: ${stopped}`));
  if (task.madeBy) causes.push(creationCause(view, task, task.madeBy));
  return causes;
}

function creationCause(view: StoreView, task: TaskRecord, madeBy: Cause): WhyCause {
  const { kind, at } = madeBy;
  const text = creationText(view, madeBy);
  if (kind === CauseKind.CAUSE_RESTART)
    return newCause("restarted", at, text, crashLogOf(view.record(madeBy.subject)));
  if (!movesTasks(kind)) return newCause("made", at, `created: ${text}`);
  if (task.nodeId === "") return newCause("moved", at, `is waiting for a node: ${text}`);
  const what = task.nodeId === madeBy.subject ? "started again on" : "moved to";
  return newCause("moved", at, `${what} ${nodeName(view, task.nodeId)}: ${text}`);
}

/** Whether tasks created for this cause run on another node than their predecessors. */
function movesTasks(kind: CauseKind): boolean {
  return (
    kind === CauseKind.CAUSE_NODE_DOWN ||
    kind === CauseKind.CAUSE_NODE_DRAINED ||
    kind === CauseKind.CAUSE_NODE_REMOVED ||
    kind === CauseKind.CAUSE_NODE_UNFIT ||
    kind === CauseKind.CAUSE_REBALANCE
  );
}

/** Earlier tasks of the slot, the newest first. */
function predecessors(view: StoreView, service: Service | undefined, task: TaskRecord): TaskRecord[] {
  if (!service) return [];
  const slot = tasksInSlot(view, service, task);
  return slot
    .filter((other) => byAge(other, task) < 0)
    .reverse()
    .slice(0, MAX_PREDECESSORS);
}

function stateText(view: StoreView, task: TaskRecord): string {
  const on = task.nodeId === "" ? "" : ` on ${nodeName(view, task.nodeId)}`;
  if (isFinished(task)) return terminationText(view, task);
  if (!isWanted(task)) return `is being stopped${on}`;
  if (task.state === TaskState.TASK_STATE_RUNNING) return `${task.err === "" ? "runs" : "is unhealthy"}${on}`;
  if (task.state <= TaskState.TASK_STATE_PENDING) return "is pending: it has no node yet";
  return task.desiredState === TaskState.TASK_STATE_READY
    ? `is waiting to start${on}`
    : `is not running yet${on}`;
}
