import { append, type Millis } from "@creel/shared";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import type { DeploymentStep } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { write } from "@creel/shared/kind";
import { DEPLOYMENTS, hasEnded } from "@creel/shared/kinds/deployment";
import { ROLLOUTS } from "@creel/shared/kinds/rollout";
import { withdraw } from "../../loops/updater/failures.ts";
import { type StoreView, updatePlanOf } from "../../store/mod.ts";
import type { Round } from "../round.ts";
import { keptUntil, stopKeptTask } from "./keep-old.ts";

/** Keeps visitors from the new tasks that a failure leaves behind. To be called before the service is rolled back. */
export function abortRollout({ view, actions }: Round, step: DeploymentStep): void {
  if (step.state === "running") step.note = "";
  const service = view.serviceByName(step.service);
  if (
    !service ||
    !updatePlanOf(view, service).isSupervised ||
    service.spec.update?.failureAction === "continue"
  )
    return;
  append(actions, withdraw(view, service, step.state === "failed" ? "all" : "withheld"));
}

/** Removes the rollouts whose steps have ended, and those that have kept a task for long enough. */
export function removeEndedRollouts(view: StoreView, now: Millis): { actions: Action[]; wakeAt: Millis } {
  const actions: Action[] = [];
  let wakeAt = Number.POSITIVE_INFINITY;
  for (const rollout of view.of(ROLLOUTS).list()) {
    const deployment = view.of(DEPLOYMENTS).get(rollout.deployment);
    const name = view.service(rollout.id)?.spec.name;
    const state = deployment?.steps.find(({ service }) => service === name)?.state;
    if (deployment && !hasEnded(deployment) && state !== "done" && state !== "failed") continue;
    const until = rollout.phase === "keeping" ? keptUntil(view, rollout) : 0;
    if (now < until) wakeAt = Math.min(wakeAt, until);
    else
      append(actions, [
        ...stopKeptTask(view, rollout),
        write([ROLLOUTS.remove(rollout.id, rollout.meta.version)]),
      ]);
  }
  return { actions, wakeAt };
}
