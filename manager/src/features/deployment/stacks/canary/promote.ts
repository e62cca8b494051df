import { conflict, invalid, type Millis } from "@creel/shared";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Deployment, DeploymentStep, PromoteCanary } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { write } from "@creel/shared/kind";
import { isHolding, openCanary, takesShare } from "@creel/shared/kinds/canary";
import { contentOf, DEPLOYMENTS, deploymentsOf } from "@creel/shared/kinds/deployment";
import { ROLLOUTS } from "@creel/shared/kinds/rollout";
import type { Proposal, RequestContext } from "../../../../control/proposal.ts";
import { terminationCause } from "../../../../diagnostics/causes/cause.ts";
import { currentTasks } from "../../../../diagnostics/causes/progress.ts";
import { hasTwoVersions } from "../../../../state/feature-state/mod.ts";
import { replicasIn, withKeptReplicas } from "../../../../state/feature-state/scaling-rule.ts";
import { hasFailed, type StoreView } from "../../../../state/store/mod.ts";
import { CHANGED_MANUALLY, isChangedManually } from "../manual-changes.ts";
import { specBeforeWaiting, untilPromotion, withScalingSinceCanary } from "../rollout/canary.ts";

export function checkPercent(percent: number): void {
  if (!(percent >= 0 && percent <= 100)) throw invalid("a canary's share must be between 0% and 100%");
}

/** Stores a canary's new share, or its promotion. The loop does the rest. */
export function promoteCanary(
  { stack, author, number, percent }: PromoteCanary,
  { view, clock }: RequestContext,
): Proposal {
  const history = deploymentsOf(view, stack);
  const named = history.find((each) => each.number === number);
  if (named?.canary && !openCanary(named)) return repeatPromotion(named, history);
  const deployment = history.find(openCanary);
  if (!deployment?.canary) throw conflict(`stack ${stack} has no canary: see creel stack history ${stack}`);
  if (number > 0 && number !== deployment.number)
    throw conflict(`the canary of stack ${stack} is deployment ${deployment.number}, not ${number}`);
  if (hasFailedCanary(view, deployment))
    throw conflict(
      `the canary of stack ${stack} has failed, and is being rolled back: see creel stack history ${stack}`,
    );
  const now = clock.now();
  const store = (changes: Partial<Deployment>): Action =>
    write([DEPLOYMENTS.put({ ...deployment, ...changes }, deployment.meta.version)]);
  if (percent !== undefined) {
    checkPercent(percent);
    return {
      actions: [
        store({ canary: { ...deployment.canary, percent, percentChangedAt: now, shareError: undefined } }),
      ],
      id: deployment.id,
      warnings: [],
    };
  }
  const changed = deployment.steps.find(
    ({ awaitsPromotion, service }) => awaitsPromotion && isChangedManually(view, deployment, service),
  );
  if (changed) throw conflict(`service ${changed.service} ${CHANGED_MANUALLY}`);

  // The rest is an update that begins now: the canary's earlier crashes and its age do not count against it.
  const isServing = ({ service, state }: DeploymentStep) =>
    state === "running" && takesShare(deployment, service);
  const steps = deployment.steps.map((step) => ({
    ...step,
    awaitsPromotion: undefined,
    appliedAt: isServing(step) && isHolding(deployment) ? now : step.appliedAt,
  }));
  const updates = deployment.steps.flatMap(({ service: name, attempts }) => {
    const service = attempts > 0 && takesShare(deployment, name) ? view.serviceByName(name) : undefined;
    return service ? [...restartUpdate(service, now), ...scaleToRelease(view, deployment, service)] : [];
  });
  const canary = { ...deployment.canary, promotedAt: now, promotedBy: author, shareError: undefined };
  const warnings = [
    ...deployment.warnings,
    ...crashWarnings(view, deployment),
    ...scalingWarnings(view, deployment),
  ];
  return {
    actions: [store({ canary, steps, warnings, probationUntil: 0 }), ...updates],
    id: deployment.id,
    warnings: [],
  };
}

/** A promotion can be retried: it changes nothing, and fails only if the release has not stayed. */
function repeatPromotion(deployment: Deployment, history: Deployment[]): Proposal {
  const { id, stack, number, error, cancellation } = deployment;
  const rollback = history.find(
    (each) => each.number > number && each.rollbackTo > 0 && each.rollbackTo < number,
  );
  const cause = error || cancellation || (rollback && `it was rolled back by deployment ${rollback.number}`);
  if (cause) throw conflict(`deployment ${number} of stack ${stack} cannot be promoted: ${cause}`);
  return { actions: [], id, warnings: [] };
}

/** Names the waiting services whose manual scaling the release overwrites. */
function scalingWarnings(view: StoreView, deployment: Deployment): string[] {
  return contentOf(view, deployment.content).services.flatMap(({ spec }) => {
    const current = view.serviceByName(spec.name)?.spec;
    const before = specBeforeWaiting(view, deployment, spec.name);
    if (!current || !before || replicasIn(current) === replicasIn(before)) return [];
    const replicas = replicasIn(withKeptReplicas(withScalingSinceCanary(view, deployment, spec), current));
    return replicas === replicasIn(current)
      ? []
      : `WARNING: ${spec.name} was scaled to ${replicasIn(current)} during the canary, but the release changes its replicas to ${replicas}`;
  });
}

/** After a promotion, a service's `failure_action` could keep the version that has failed. */
function hasFailedCanary(view: StoreView, deployment: Deployment): boolean {
  return deployment.steps.some(({ service, state }) => {
    const rollout = view.of(ROLLOUTS).get(view.serviceByName(service)?.id ?? "");
    const hasFault = rollout?.deployment === deployment.id && rollout.fault !== undefined;
    return takesShare(deployment, service) && (state === "failed" || hasFault);
  });
}

function crashWarnings(view: StoreView, deployment: Deployment): string[] {
  return deployment.steps.flatMap(({ service: name }) => {
    const service = view.serviceByName(name);
    const crash = service && hasTwoVersions(view, service) && currentTasks(view, service).findLast(hasFailed);
    return crash ? `WARNING: the canary of ${name} has crashed: ${terminationCause(view, crash).text}` : [];
  });
}

function restartUpdate({ id: serviceId, meta, updateStatus }: Service, now: Millis): Action[] {
  if (updateStatus?.state !== "updating") return [];
  const value = { serviceId, status: { ...updateStatus, startedAt: now }, ifVersion: meta?.version };
  return [{ kind: { $case: "setUpdateStatus", value } }];
}

/** Applies the release's lower number of replicas, unless the service was scaled during the canary. */
function scaleToRelease(view: StoreView, deployment: Deployment, { id, spec, scaling }: Service): Action[] {
  const wanted = contentOf(view, deployment.content).services.find(
    (each) => each.spec.name === spec.name,
  )?.spec;
  const kept = wanted && untilPromotion(deployment, wanted);
  if (!wanted || !kept || kept === wanted || replicasIn(kept) !== replicasIn(spec)) return [];
  return [
    {
      kind: {
        $case: "scaleService",
        value: { serviceId: id, ifVersion: 0, replicas: replicasIn(wanted), scaling },
      },
    },
  ];
}
