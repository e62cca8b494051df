// Handling of the tasks on a node that has announced its shutdown.

import type { Millis } from "@creel/shared";
import { type Service, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { dataMounts } from "@creel/shared/mount-kinds";
import { policyOf } from "@creel/shared/policy";
import { restartConditionOf } from "@creel/shared/stack";
import { versionOf } from "../../../state/feature-state/mod.ts";
import {
  acceptsTraffic,
  isJob,
  isLive,
  isReplicated,
  isUpdating,
  type StoreView,
  type TaskRecord,
} from "../../../state/store/mod.ts";
import { handoverOf, replacementState } from "../handover.ts";

/** The replicas that are still to be replaced elsewhere before they stop. All other tasks run to the last moment. */
export function tasksToHandOver(view: StoreView, nodeId: string, now: Millis): TaskRecord[] {
  return view.recordsOnNode(nodeId).filter((task) => {
    const service = versionOf(view, task);
    if (!service || !isReplicated(service) || !acceptsTraffic(task)) return false;
    const isCurrent = !isUpdating(service) && task.specVersion === service.specVersion;
    if (!isCurrent || restartConditionOf(service.spec) === "none" || !mayRunTwice(service, task))
      return false;
    return handoverOf(view, task, now)?.state !== "failed";
  });
}

/** Whether the node has a task that must not run twice, and that another node would take over as soon as this one is down. */
export function hasExclusiveTask(view: StoreView, nodeId: string): boolean {
  return view.recordsOnNode(nodeId).some((task) => {
    const service = view.service(task.serviceId);
    if (!service || !isLive(task) || policyOf(service.spec).data.volumes.length > 0) return false;
    return isJob(service) || !mayRunTwice(service, task);
  });
}

function mayRunTwice(service: Service, { spec }: TaskRecord): boolean {
  const startsFirst = replacementState(service) === TaskState.TASK_STATE_RUNNING;
  return startsFirst && dataMounts(spec.container.mounts).length === 0;
}
