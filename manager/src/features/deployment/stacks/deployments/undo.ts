import { append } from "@creel/shared";
import {
  CauseKind,
  type Service,
  type ServiceSpec,
  TaskState,
} from "@creel/shared/gen/cluster/v1/objects.ts";
import type { DeploymentStep } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { takesShare } from "@creel/shared/kinds/canary";
import { sectionLabels } from "@creel/shared/policy";
import { hasSchedule } from "@creel/shared/schedule";
import { updateService } from "../../../../control/services.ts";
import { currentTasks } from "../../../../diagnostics/causes/progress.ts";
import { newCause, stopTasks } from "../../../../orchestration/loops/actions.ts";
import { stopNewTasks } from "../../../../orchestration/loops/updater/failures.ts";
import { updatePlanOf } from "../../../../state/feature-state/mod.ts";
import { replicasIn, withReplicas } from "../../../../state/feature-state/scaling-rule.ts";
import { isJob } from "../../../../state/store/mod.ts";
import { isChangedManually } from "../manual-changes.ts";
import { withLabels } from "../rollback/labels.ts";
import { untilPromotion } from "../rollout/canary.ts";
import { setState } from "../rollout/state.ts";
import { type Round, rejectionOf, serviceIn } from "../round.ts";
import { addedProtections } from "./added-protections.ts";
import {
  convertedData,
  type InheritedData,
  inheritedData,
  type UpdatedService,
  updatedServices,
} from "./converted-data.ts";
import { startingWriter } from "./data-writers.ts";
import { restoreValues, usesNewValue } from "./prepare.ts";

/** Rolls back the services, secrets and configs that a failed deployment updated. */
export function undo(round: Round): void {
  for (const step of undoSteps(round, round.deployment.steps)) setState(step, { state: "undone" }, round.now);
  const { specs } = addedProtections(round);
  for (const each of round.deployment.displaced) each.spec = specs.get(each.spec?.name ?? "") ?? each.spec;
  removeNewSchedules(round);
  restoreValues(round);
  round.deployment.undone = true;
}

/** A job that had no schedule stays for inspection, but without one. The next deployment of the job adds it again. */
function removeNewSchedules(round: Round): void {
  const { view, deployment, warnings } = round;
  const updated = updatedServices(round).map(({ step }) => step);
  for (const step of deployment.steps.filter((each) => each.attempts > 0 && !updated.includes(each))) {
    const job = view.serviceByName(step.service);
    if (!job || !hasSchedule(job.spec) || isChangedManually(view, deployment, step.service)) continue;
    const removed = Object.keys(sectionLabels(job.spec, "schedule")).map((name) => [name, undefined]);
    const error = rollBackService(round, job, withLabels(job.spec, Object.fromEntries(removed)));
    warnings.push(
      error === undefined
        ? `the new schedule of job ${step.service} was removed because the deployment failed`
        : `WARNING: job ${step.service} keeps its new schedule: ${error}`,
    );
  }
}

/** Rolls back the updated services of these steps, and returns those steps. The note of another may say why it was not. */
export function undoSteps(round: Round, steps: DeploymentStep[]): DeploymentStep[] {
  const { view, actions } = round;
  const data = inheritedData(round);
  const { specs, authServices } = addedProtections(round);
  return updatedServices(round).flatMap((updated) => {
    const { step, service, before } = updated;
    if (!steps.includes(step)) return [];
    const isRollingBack = service.updateStatus?.state.startsWith("rollback");
    // An earlier version of an authentication service may let every request pass.
    const isNeeded = authServices.includes(step.service) && step.state !== "failed";
    const restored = specs.get(step.service) ?? before;
    // Whatever kept a canary would give it to all visitors. The old version has run all the time.
    const rollBack = (): string | undefined =>
      takesShare(round.deployment, step.service)
        ? rollBackService(round, service, withLaterScaling(round, service, restored))
        : ((isNeeded ? "not rolled back, because a new protection needs it" : undefined) ??
          reasonToSkipRollback(round, updated, data) ??
          rollBackService(round, service, restored));
    const reason = isRollingBack ? undefined : rollBack();
    step.note = reason ?? "";
    if (reason !== undefined) return [];
    const { keepsOld, traffic } = updatePlanOf(view, service);
    // The old tasks can carry the load, so they get all of it at once.
    if (keepsOld && traffic !== "both") append(actions, stopNewTasks(view, service, "all"));
    // A waiting task of the new version would start before the updater replaces it.
    const waiting = currentTasks(view, service).filter(
      (task) => task.desiredState === TaskState.TASK_STATE_READY,
    );
    if (!isRollingBack) append(actions, stopTasks(waiting, newCause(CauseKind.CAUSE_ROLLBACK)));
    return step;
  });
}

/** Keeps a number of replicas that does not come from the release. */
function withLaterScaling(round: Round, { spec }: Service, restored: ServiceSpec): ServiceSpec {
  const replicas = replicasIn(spec);
  return replicas === replicasIn(untilPromotion(round.deployment, serviceIn(round, spec.name).spec))
    ? restored
    : withReplicas(restored, replicas);
}

function reasonToSkipRollback(
  round: Round,
  updated: UpdatedService,
  inherited: InheritedData[],
): string | undefined {
  const { step, service } = updated;
  if (round.deployment.immediate) return "not rolled back, because it was deployed with --now";
  if (isChangedManually(round.view, round.deployment, step.service))
    return "not rolled back, because it was changed manually";
  if (round.deployment.fixesSite && !round.deployment.cancellation && step.state !== "failed")
    return "not rolled back, because the site works now and fails with the old version";
  const { update } = service.spec;
  const action = update?.failureAction ?? "";
  if (action === "continue" || (action === "pause" && !usesNewValue(round, service.id)))
    return `not rolled back, because its failure_action is ${action}`;
  const data = convertedData(round, updated, inherited);
  const rollback = `creel stack rollback ${round.deployment.stack}`;
  if (data === undefined)
    return isLeftStarting(round, service)
      ? `not rolled back, because it is still starting and may be recovering or migrating its data. To stop it: ${rollback}`
      : undefined;
  const reason = `not rolled back, because its new image may have converted the data in ${data}`;
  if (step.state !== "failed") return reason;
  return [
    `${reason}. You can:`,
    "  keep the new image: fix the cause and run creel up",
    `  roll back, if the old image can read the data: ${rollback}`,
    `  restore the last backup: creel service scale ${step.service}=0, creel backup restore ${data}, ${rollback}`,
  ].join("\n");
}

/** Only a user's cancellation stops a task that is starting on its data. */
function isLeftStarting({ view, deployment }: Round, service: Service): boolean {
  return !deployment.cancellation && startingWriter(view, service) !== undefined;
}

/** Restores `spec`. Returns an error message on failure. */
function rollBackService(round: Round, { id, meta }: Service, spec: ServiceSpec): string | undefined {
  const message = `rolled back because deployment ${round.deployment.number} failed`;
  const updateStatus = { state: "rollback_started", startedAt: round.now, completedAt: 0, message } as const;
  const error = rejectionOf(() => {
    const { actions } = updateService({ id, version: meta!.version, spec, rollback: false }, round.requests);
    for (const action of actions) {
      if (action.kind?.$case !== "putService" || isJob({ spec })) round.actions.push(action);
      else {
        const service = { ...action.kind.value.service, previousSpec: undefined };
        round.actions.push({ kind: { $case: "putService", value: { service, ifVersion: 0, updateStatus } } });
      }
    }
  });
  return error === undefined ? undefined : `the rollback failed: ${error}`;
}

/** Withdraws traffic from a failed deployment's new tasks. Call it before rolling the service back. */
export function abortRollout(round: Round, step: DeploymentStep): void {
  const { view, actions } = round;
  if (step.state === "running") step.note = "";
  const service = view.serviceByName(step.service);
  if (!service || !updatePlanOf(view, service).isSupervised) return;
  if (service.spec.update?.failureAction === "continue" || isLeftStarting(round, service)) return;
  append(actions, stopNewTasks(view, service, step.state === "failed" ? "all" : "withheld"));
}
