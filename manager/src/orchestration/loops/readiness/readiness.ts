// A node reports a task as running once it is healthy and responds on its routes. The leader stores a replacement as starting
// until it also serves its required ports, so every client and loop sees one meaning of "ready".

import { type Millis, minOf } from "@creel/shared";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import type { StatusReport } from "@creel/shared/gen/cluster/v1/dispatcher.ts";
import { TaskError, TaskState, type TaskStatus } from "@creel/shared/gen/cluster/v1/objects.ts";
import { versionOf } from "../../../state/feature-state/mod.ts";
import { awaitsPorts, isLive, type StoreView, type TaskRecord } from "../../../state/store/mod.ts";
import { changedTasks } from "../changed-services.ts";
import type { Loop } from "../loop.ts";
import { startWait } from "./start-waits.ts";

type Updates = StatusReport["updates"];

/** The statuses to store for those that a node has reported. */
export function withRequiredPorts(view: StoreView, updates: Updates, now: Millis): Updates {
  return updates.map((update) => {
    const task = update.status?.state === TaskState.TASK_STATE_RUNNING && view.record(update.taskId);
    const status = task && update.status && startingStatus(view, task, update.status, now);
    return status ? { ...update, status } : update;
  });
}

/** Undefined if the task is ready. The timestamp remains that of the first such status, and the deadline counts from it. */
function startingStatus(
  view: StoreView,
  task: TaskRecord,
  status: TaskStatus,
  now: Millis,
): TaskStatus | undefined {
  const service = view.service(task.serviceId);
  if (!service || !status.listeners || task.state >= TaskState.TASK_STATE_RUNNING) return undefined;
  const fields = { state: TaskState.TASK_STATE_STARTING, errCode: TaskError.TASK_ERROR_NOT_LISTENING };
  const wait = startWait(view, service, Object.assign(task.clone(), fields, { listeners: status.listeners }));
  if (!wait) return undefined;
  const timestamp = awaitsPorts(task) ? task.statusAt : Math.round(now);
  // the store compares the message, but not the listeners
  const message = `waiting for its ports; open: ${status.listeners.open.slice(0, 32).join(", ") || "none"}`;
  return { ...status, ...fields, timestamp, message, err: wait.reason + wait.advice };
}

/** Marks a task as running when its ports are no longer required, or at a deadline that fails no update. */
export function readiness(): Loop {
  const waiting = new Set<string>();
  return (view, changed, { now }) => {
    for (const task of changedTasks(view, changed)) if (awaitsPorts(task)) waiting.add(task.id);
    const actions: Action[] = [];
    const deadlines: Millis[] = [];
    for (const id of waiting) {
      const task = view.record(id);
      const service = task && versionOf(view, task);
      if (!service || !awaitsPorts(task) || !isLive(task)) {
        waiting.delete(id);
        continue;
      }
      const wait = startWait(view, service, task);
      // a task of an earlier version is about to be replaced
      if (wait?.failsUpdate || task.specVersion !== service.specVersion) continue;
      if (wait && now < wait.until) deadlines.push(wait.until);
      else actions.push(markRunning(task, now));
    }
    return { actions, wakeAt: minOf(deadlines) };
  };
}

function markRunning(task: TaskRecord, now: Millis): Action {
  const running = { state: TaskState.TASK_STATE_RUNNING, message: "started", err: "", errCode: undefined };
  const status = { ...task.toTask().status, ...running, timestamp: Math.round(now) };
  return {
    kind: { $case: "statusBatch", value: { nodeId: task.nodeId, updates: [{ taskId: task.id, status }] } },
  };
}
