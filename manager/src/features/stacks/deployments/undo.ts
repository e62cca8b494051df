import { append } from "@creel/shared";
import type { Service, ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { DeploymentStep } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { contentOf } from "@creel/shared/kinds/deployment";
import { updateService } from "../../../control/services.ts";
import { stopNewTasks } from "../../../orchestration/loops/updater/failures.ts";
import { updatePlanOf } from "../../../state/feature-state/mod.ts";
import { isJob } from "../../../state/store/mod.ts";
import { isChangedManually } from "../manual-changes.ts";
import { setState } from "../rollout/state.ts";
import { type Round, rejectionOf } from "../round.ts";
import { convertedData } from "./converted-data.ts";
import { restoreValues, usesNewValue } from "./prepare.ts";

/** Rolls back the services, secrets and configs that a failed deployment updated. */
export function undo(round: Round): void {
  for (const step of round.deployment.steps)
    if (undoStep(round, step)) setState(step, { state: "undone" }, round.now);
  restoreValues(round);
  round.deployment.undone = true;
}

/** Rolls back the step's service if it was updated, and returns whether it did. Otherwise the step's note may say why not. */
export function undoStep(round: Round, step: DeploymentStep): boolean {
  const { view, deployment } = round;
  const before = contentOf(view, deployment.before).services.find(({ spec }) => spec?.name === step.service);
  const service = view.serviceByName(step.service);
  if (!before?.spec || !service || step.attempts === 0 || isJob(service)) return false;
  const isRollingBack = service.updateStatus?.state.startsWith("rollback");
  const reason = isRollingBack
    ? undefined
    : (reasonToSkipRollback(round, step, service, before.spec) ??
      rollBackService(round, service, before.spec));
  const { keepsOld, traffic } = updatePlanOf(view, service);
  // The old tasks can carry the load, so they get all of it at once.
  if (reason === undefined && keepsOld && traffic !== "both")
    append(round.actions, stopNewTasks(view, service, "all"));
  step.note = reason ?? "";
  return reason === undefined;
}

function reasonToSkipRollback(
  round: Round,
  step: DeploymentStep,
  service: Service,
  before: ServiceSpec,
): string | undefined {
  if (round.deployment.immediate) return "not rolled back, because it was deployed with --now";
  if (isChangedManually(round.view, round.deployment, step.service))
    return "not rolled back, because it was changed manually";
  if (round.deployment.fixesSite && !round.deployment.cancellation && step.state !== "failed")
    return "not rolled back, because the site works now and fails with the old version";
  const { update } = service.spec;
  const action = update?.failureAction ?? "";
  if (action === "continue" || (action === "pause" && !usesNewValue(round, service.id)))
    return `not rolled back, because its failure_action is ${action}`;
  const data = convertedData(round.view, round.deployment, service, before);
  if (data === undefined) return undefined;
  const reason = `not rolled back, because its new image may have converted the data in ${data}`;
  if (step.state !== "failed") return reason;
  const rollback = `creel stack rollback ${round.deployment.stack}`;
  return [
    `${reason}. You can:`,
    "  keep the new image: fix the cause and run creel up",
    `  roll back, if the old image can read the data: ${rollback}`,
    `  restore the last backup: creel service scale ${step.service}=0, creel backup restore ${data}, ${rollback}`,
  ].join("\n");
}

/** Restores `spec`. Returns an error message on failure. */
function rollBackService(round: Round, { id, meta }: Service, spec: ServiceSpec): string | undefined {
  const message = `rolled back because deployment ${round.deployment.number} failed`;
  const updateStatus = { state: "rollback_started", startedAt: round.now, completedAt: 0, message } as const;
  const error = rejectionOf(() => {
    const { actions } = updateService({ id, version: meta!.version, spec, rollback: false }, round.requests);
    for (const action of actions) {
      if (action.kind?.$case !== "putService") round.actions.push(action);
      else {
        const service = { ...action.kind.value.service, previousSpec: undefined };
        round.actions.push({ kind: { $case: "putService", value: { service, ifVersion: 0, updateStatus } } });
      }
    }
  });
  return error === undefined ? undefined : `the rollback failed: ${error}`;
}

/** Withdraws traffic from a failed deployment's new tasks. Call it before rolling the service back. */
export function abortRollout({ view, actions }: Round, step: DeploymentStep): void {
  if (step.state === "running") step.note = "";
  const service = view.serviceByName(step.service);
  if (!service || !updatePlanOf(view, service).isSupervised) return;
  if (service.spec.update?.failureAction === "continue") return;
  append(actions, stopNewTasks(view, service, step.state === "failed" ? "all" : "withheld"));
}
