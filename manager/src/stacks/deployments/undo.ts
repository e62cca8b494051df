import { CreelError, messageOf } from "@creel/shared";
import {
  type Service,
  type ServiceSpec,
  type TaskSpec,
  TaskState,
} from "@creel/shared/gen/cluster/v1/objects.ts";
import type { DeploymentStep } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { digestOf } from "@creel/shared/image-reference";
import { contentOf } from "@creel/shared/kinds/deployment";
import { writtenVolumes } from "@creel/shared/volume-mounts";
import { currentTasks } from "../../causes/progress.ts";
import { updateService } from "../../control/services.ts";
import { isJob, isLive, servingTasks, type TaskRecord } from "../../store/mod.ts";
import { isChangedManually } from "../manual-changes.ts";
import { checksOfService } from "../probation/judgement.ts";
import { restoreValues, usesNewValue } from "./prepare.ts";
import type { Round } from "./round.ts";

/** Gives the services that a failed deployment has updated their earlier specs back, with the values of that time. */
export function undo(round: Round): void {
  for (const step of round.deployment.steps) if (undoStep(round, step)) step.state = "undone";
  restoreValues(round);
  round.deployment.undone = true;
}

/** Returns whether the step's service was updated, and goes back. The step's note says why it does not. */
export function undoStep(round: Round, step: DeploymentStep): boolean {
  const { view, deployment } = round;
  const before = contentOf(view, deployment.before).services.find(({ spec }) => spec?.name === step.service);
  const service = view.serviceByName(step.service);
  if (!before?.spec || !service || step.attempts === 0 || isJob(service)) return false;
  const isGoingBack = service.updateStatus?.state.startsWith("rollback");
  const reason = isGoingBack
    ? undefined
    : (reasonToStay(round, step, service, before.spec) ?? goBack(round, service, before.spec));
  step.note = reason ?? "";
  return reason === undefined;
}

function reasonToStay(
  round: Round,
  step: DeploymentStep,
  service: Service,
  before: ServiceSpec,
): string | undefined {
  if (round.deployment.immediate) return "it keeps the new spec, as it was deployed with --now";
  if (isChangedManually(round.view, round.deployment, step.service))
    return "it keeps the spec that it was given by hand";
  const { update, task } = service.spec;
  const action = update?.failureAction ?? "";
  if (action === "continue" || (action === "pause" && !usesNewValue(round, service.id)))
    return `it keeps the new spec, as its failure_action is ${action}`;
  const runs = currentTasks(round.view, service).some(
    (each) => isLive(each) && each.state === TaskState.TASK_STATE_RUNNING,
  );
  const hasData = writtenVolumes(task.container.mounts).some(
    (volume) => !isServedFrom(round, step, before, volume),
  );
  return step.state !== "failed" && runs && hasData && task.container.image !== before.task.container.image
    ? "it keeps the new spec, as its new image may have converted the data in its volumes"
    : undefined;
}

/**
 * Whether another service's server still runs the earlier image on this volume, as the site does beside its worker. Then that image
 * can read the data.
 */
function isServedFrom(
  { view, deployment }: Round,
  own: DeploymentStep,
  before: ServiceSpec,
  volume: string,
): boolean {
  // each service has its own tag for an image that several build
  const imageOf = (task: TaskSpec | undefined) =>
    digestOf(task?.container?.image ?? "") ?? task?.container?.image;
  const isEarlierWriter = ({ spec }: TaskRecord) =>
    imageOf(spec) === imageOf(before.task) && writtenVolumes(spec.container?.mounts ?? []).includes(volume);
  return deployment.steps.some((step) => {
    const other = step === own ? undefined : view.serviceByName(step.service);
    return other && checksOfService(other.spec).length > 0 && servingTasks(view, other).some(isEarlierWriter);
  });
}

/** Returns why that is not possible, if it is not. */
function goBack(round: Round, { id, meta }: Service, spec: ServiceSpec): string | undefined {
  const message = `rolled back, as deployment ${round.deployment.number} failed`;
  const updateStatus = { state: "rollback_started", startedAt: round.now, completedAt: 0, message } as const;
  try {
    for (const action of updateService({ id, version: meta!.version, spec, rollback: false }, round.requests)
      .actions) {
      if (action.kind?.$case !== "putService") round.actions.push(action);
      else {
        const service = { ...action.kind.value.service, previousSpec: undefined };
        round.actions.push({ kind: { $case: "putService", value: { service, ifVersion: 0, updateStatus } } });
      }
    }
    return undefined;
  } catch (error) {
    if (!(error instanceof CreelError)) throw error;
    return `it cannot go back: ${messageOf(error)}`;
  }
}
