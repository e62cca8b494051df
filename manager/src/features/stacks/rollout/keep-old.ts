// Keeps one old task after a deployment, so that pages that stay open for long still find their assets.

import type { Millis } from "@creel/shared";
import { nodesWithout, STANDBY } from "@creel/shared/features";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import { CauseKind, type Service, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { UpdatePlan } from "@creel/shared/gen/cluster/v1/probation.ts";
import type { Rollout } from "@creel/shared/kinds/rollout";
import { policyOf } from "@creel/shared/policy";
import { newCause, setDesiredState } from "../../../orchestration/loops/actions.ts";
import { SlotFinder } from "../../../orchestration/loops/slots.ts";
import {
  acceptsTraffic,
  isUnavailable,
  isWanted,
  type StoreView,
  type TaskRecord,
} from "../../../state/store/mod.ts";
import type { Round } from "../round.ts";

/** The id of the task to keep when the probation has passed, or none. `standby`: the old tasks whose capacity nobody needs. */
export function taskToKeep(
  { view, deployment, warnings }: Round,
  service: Service,
  standby: TaskRecord[],
): string | undefined {
  if (policyOf(service.spec).keepOldMs === 0 || deployment.rollbackTo > 0) return undefined;
  const obstacle =
    (nodesWithout(STANDBY, view.nodes()).length > 0 && "upgrade all nodes") ||
    (standby.length === 0 && "no old task was on standby");
  if (!obstacle) return standby[0]?.id;
  warnings.push(`service ${service.spec.name}: the label creel.keep-old is ignored: ${obstacle}`);
  return undefined;
}

/** What remains of a completed rollout that keeps a task. */
export function keeping(rollout: Rollout, { specVersion }: Service, now: Millis): Rollout {
  const plan = UpdatePlan.fromPartial({ traffic: "both", keptTask: rollout.plan.keptTask });
  return { ...rollout, phase: "keeping", phaseSince: now, keptFor: specVersion, plan };
}

/** The task goes early if the service changes, or if anything happens to its slot: it would stand in the way of a replacement. */
export function keptUntil(view: StoreView, { id, plan, phaseSince, keptFor }: Rollout): Millis {
  const [service, kept] = [view.service(id), view.record(plan.keptTask)];
  if (!kept || !isWanted(kept) || service?.specVersion !== keptFor) return 0;
  const slot = new SlotFinder(view).slotOf(service, kept).filter(isWanted);
  const isSteady =
    slot.length === 2 && slot.every((task) => acceptsTraffic(task) && !isUnavailable(view.node(task.nodeId)));
  return isSteady ? phaseSince + policyOf(service.spec).keepOldMs : 0;
}

/** To precede the removal or replacement of a rollout, after which its kept task would get traffic. */
export function stopKeptTask(view: StoreView, rollout: Rollout | undefined): Action[] {
  const task = rollout?.phase === "keeping" ? view.record(rollout.plan.keptTask) : undefined;
  const ids = task && isWanted(task) ? [task.id] : [];
  return setDesiredState(ids, TaskState.TASK_STATE_SHUTDOWN, newCause(CauseKind.CAUSE_UPDATE));
}
