import { plural } from "@creel/shared/amounts";
import { CauseKind, type Service, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { VerdictCode } from "@creel/shared/verdict";
import { memberWaits } from "../loops/member-turns.ts";
import {
  awaitedByJob,
  errorCodeOf,
  isDown,
  isJob,
  isLive,
  isUpdating,
  type StoreView,
  type TaskRecord,
} from "../store/mod.ts";
import type { VerdictCause } from "./cause.ts";
import { failureText, nodeName, taskName } from "./format.ts";
import { lacksAddress, unaddressedText } from "./members.ts";
import { isTaskReady, type Progress } from "./progress.ts";
import { awaitedPortText } from "./stuck.ts";

/** What a service that is on its way waits for. A task with an error comes before one that only takes its time. */
export function waitingCause(view: StoreView, service: Service, progress: Progress): VerdictCause {
  const { tasks, outdated, stopping, unheard, wanted } = progress;
  const waiting = tasks.filter((task) => isLive(task) && !isTaskReady(task));
  const task = waiting.findLast(errorCodeOf) ?? waiting.at(-1);
  if (task) return taskWaits(view, task);
  if (unheard) {
    const text = `${taskName(view, unheard)} is on ${nodeName(view, unheard.nodeId)}, which the leader does not hear from`;
    return { code: "node-down", text, task: unheard };
  }
  const port = awaitedPortText(view, service);
  if (port !== "") return { code: "port-taken", text: port };
  if (stopping.length > 0)
    return { code: "stopping", text: `${plural(stopping.length, "task")} still stopping` };
  const [held] = memberWaits(view, service);
  if (held) return { code: "turn", text: held.text };
  if (outdated.length > 0)
    return { code: "updating", text: `${plural(outdated.length, "task")} still to be replaced` };
  const running = tasks.findLast(isLive);
  if (running && isJob(service))
    return { code: "running", text: `${taskName(view, running)} still runs`, task: running };
  const waking = isJob(service) ? awaitedByJob(view, service).map(({ spec }) => spec.name) : [];
  if (waking.length > 0) return { code: "preparing", text: `it waits for ${waking.join(" and ")} to wake` };
  if (progress.readyFor(0) < wanted) return { code: "preparing", text: "tasks are still to be created" };
  if (lacksAddress(view, service)) return { code: "no-member", text: unaddressedText(view, service) };
  return { code: isUpdating(service) ? "updating" : "settling", text: "waiting to see that they stay" };
}

function taskWaits(view: StoreView, task: TaskRecord): VerdictCause {
  const [code, text] = waitOf(view, task);
  return { code, text: `${taskName(view, task)} ${text}${endBefore(task)}`, task };
}

/** The failure of the task that this one replaces, to follow a text about it; empty if there is none, or it has its own. */
export function endBefore({ err, madeBy }: TaskRecord): string {
  return err === "" && madeBy?.kind === CauseKind.CAUSE_RESTART && madeBy.detail !== ""
    ? `; the one before ended: ${failureText(madeBy.detail)}`
    : "";
}

function waitOf(view: StoreView, task: TaskRecord): [VerdictCode, string] {
  const { state, desiredState, nodeId, err, madeBy } = task;
  const code = errorCodeOf(task);
  const node = nodeName(view, nodeId);
  if (state <= TaskState.TASK_STATE_PENDING) {
    const text = state === TaskState.TASK_STATE_PENDING ? "waits for a node" : "waits for addresses";
    return code ? [code, `${text}: ${err}`] : ["preparing", text];
  }
  if (isDown(view.node(nodeId))) return ["node-down", `is on ${node}, which is down`];
  if (code) return [code, `is not ready on ${node}: ${failureText(err)}`];
  if (state === TaskState.TASK_STATE_ASSIGNED) return ["preparing", `waits for ${node} to take it`];
  if (state < TaskState.TASK_STATE_READY)
    return ["preparing", `is being prepared on ${node}: image, mounts, networks`];
  if (desiredState === TaskState.TASK_STATE_READY)
    return madeBy?.kind === CauseKind.CAUSE_RESTART
      ? ["restart-delay", `waits for its restart on ${node}`]
      : ["turn", `waits for its turn on ${node}`];
  return ["starting", `is starting on ${node}`];
}
