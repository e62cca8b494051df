// `creel.keep-old`: retains one old task after a deployment, so that long-open pages can still load their assets.

import type { Millis } from "@creel/shared";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import { CauseKind, type Service, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Rollout } from "@creel/shared/gen/cluster/v1/probation.ts";
import { UpdatePlan } from "@creel/shared/gen/cluster/v1/probation.ts";
import { policyOf } from "@creel/shared/policy";
import { newCause, setDesiredState } from "../../../../orchestration/loops/actions.ts";
import { tasksInSlot } from "../../../../orchestration/loops/slots.ts";
import {
  acceptsTraffic,
  isUnavailable,
  isWanted,
  type StoreView,
  type TaskRecord,
} from "../../../../state/store/mod.ts";
import type { Round } from "../round.ts";

/** The id of the task to keep when the probation has passed, or none. `outOfRotation`: the old tasks whose capacity nobody needs. */
export function taskToKeep(
  { deployment, warnings }: Round,
  service: Service,
  outOfRotation: TaskRecord[],
): string | undefined {
  if (policyOf(service.spec).keepOldMs === 0 || deployment.rollbackTo > 0) return undefined;
  if (outOfRotation[0]) return outOfRotation[0].id;
  warnings.push(
    `service ${service.spec.name}: the label creel.keep-old is ignored: no old task was on standby`,
  );
  return undefined;
}

/** The record of a completed rollout that retains an old task. */
export function keeping(rollout: Rollout, { specVersion }: Service, now: Millis): Rollout {
  const plan = UpdatePlan.fromPartial({ traffic: "both", keptTask: rollout.plan.keptTask });
  return { ...rollout, phase: "keeping", phaseSince: now, keptFor: specVersion, plan };
}

/** When to stop the retained task. Returns 0 if the service or its slot has changed, since the task would block a replacement. */
export function keptUntil(view: StoreView, { id, plan, phaseSince, keptFor }: Rollout): Millis {
  const [service, kept] = [view.service(id), view.record(plan.keptTask)];
  if (!kept || !isWanted(kept) || service?.specVersion !== keptFor) return 0;
  const slot = tasksInSlot(view, service, kept).filter(isWanted);
  const isSteady =
    slot.length === 2 && slot.every((task) => acceptsTraffic(task) && !isUnavailable(view.node(task.nodeId)));
  return isSteady ? phaseSince + policyOf(service.spec).keepOldMs : 0;
}

/**
 * Only the rollout's record keeps a retained task out of rotation. So the task must be stopped with this function before the record
 * is removed or replaced, or it would get traffic again.
 */
export function stopKeptTask(view: StoreView, rollout: Rollout | undefined): Action[] {
  const task = rollout?.phase === "keeping" ? view.record(rollout.plan.keptTask) : undefined;
  return task && isWanted(task) ? stopOldVersion(task) : [];
}

export function stopOldVersion({ id }: TaskRecord): Action[] {
  return setDesiredState([id], TaskState.TASK_STATE_SHUTDOWN, newCause(CauseKind.CAUSE_UPDATE));
}
