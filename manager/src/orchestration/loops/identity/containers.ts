// Decides whether a task reuses its predecessor's container. The rules are in docs/reference/service-policy.md.

import { CauseKind, type Service, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { deployedServices } from "@creel/shared/kinds/deployment";
import { contextIn } from "@creel/shared/policy";
import { isSameTask } from "@creel/shared/spec-differences";
import { hasListened } from "../../../state/serving/ports.ts";
import {
  errorCodeOf,
  isFinished,
  isLive,
  type StoreView,
  stackOf,
  type TaskRecord,
} from "../../../state/store/mod.ts";
import { endedWithin, exitedOnItsOwn } from "../restart-policy.ts";
import { tasksInSlot } from "../slots.ts";
import { identityOf } from "./policy.ts";

/**
 * After this many consecutive failed restarts the container is replaced, since a file in it (a stale pid file) may be the
 * cause.
 */
const MAX_FAILED_RESTARTS = 2;
/** Some servers load their whole application before they read their pid file. */
const RESTART_PERIOD = 60_000;
const SIGKILLED = 137;

/** The earlier task whose container this one restarts if it gets the same node. */
export function containerSource(view: StoreView, task: TaskRecord): TaskRecord | undefined {
  const service = view.service(task.serviceId);
  if (!service || isFinished(task) || !identityOf(view, service).container.isKept) return undefined;
  const slot = tasksInSlot(view, service, task);
  const runs = lastRuns(slot.filter(({ id }) => id !== task.id));
  const last = runs.at(-1);
  if (!last || isLive(last) || !hasSameContainer(service, last, task)) return undefined;
  if (last.desiredState === TaskState.TASK_STATE_REMOVE || last.stoppedBy?.kind === CauseKind.CAUSE_VOLUME)
    return undefined;
  const failures = runs
    .slice(1)
    .filter(
      (run) => hasFailedToStart(run) && !hasListened(service, run) && !lackedDependency(view, service, run),
    );
  return failures.length < MAX_FAILED_RESTARTS ? last : undefined;
}

/** A restart has its own spec version, but changes nothing in the container. */
function hasSameContainer({ updateStatus }: Service, last: TaskRecord, task: TaskRecord): boolean {
  return (
    last.specVersion === task.specVersion ||
    (last.specVersion >= (updateStatus?.keptVersion ?? Number.POSITIVE_INFINITY) &&
      isSameTask(last.spec, task.spec, ["forceUpdate"]))
  );
}

/**
 * The latest tasks that ran in the slot's most recent container, oldest first. They decide whether it is reused, so the reaper
 * retains them.
 */
export function lastRuns(slot: TaskRecord[]): TaskRecord[] {
  // ordered by stop time, since an old task outlives the newer tasks of a failed update
  const stoppedAt = (task: TaskRecord): number => task.stoppedBy?.at ?? Number.MAX_SAFE_INTEGER;
  const newest = slot
    .filter(({ containerId }) => containerId !== "")
    .sort((a, b) => stoppedAt(a) - stoppedAt(b))
    .at(-1);
  return slot
    .filter(({ containerId }) => containerId === newest?.containerId)
    .slice(-MAX_FAILED_RESTARTS - 1);
}

/** Exit code 0 counts too: that is how Apache reports that it is already running. */
function hasFailedToStart(task: TaskRecord): boolean {
  const wasKilled = task.exitCode === SIGKILLED && errorCodeOf(task) === "exited";
  return exitedOnItsOwn(task) && endedWithin(task, RESTART_PERIOD) && !wasKilled;
}

/** Whether a `depends_on` service was not up yet, as after a reboot. That is a likelier cause of a failure than stale files. */
function lackedDependency(view: StoreView, service: Service, task: TaskRecord): boolean {
  const { dependsOn = [] } = contextIn(deployedServices(view, stackOf(service)), service.spec.name) ?? {};
  return dependsOn.some(({ service: name, optional }) => {
    const tasks = view.recordsOfService(view.serviceByName(name)?.id ?? "").filter(isLive);
    const wasUp = tasks.some(({ runningSince }) => runningSince > 0 && runningSince <= task.createdAt);
    return !optional && tasks.length > 0 && !wasUp;
  });
}
