import { append, invalid } from "@creel/shared";
import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { DeploymentStep } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { write } from "@creel/shared/kind";
import { isHolding } from "@creel/shared/kinds/canary";
import { hasEnded, isStepOver } from "@creel/shared/kinds/deployment";
import { toAllocate } from "@creel/shared/overlay-addresses";
import { policyOf } from "@creel/shared/policy";
import { hasSchedule } from "@creel/shared/schedule";
import { factsIn } from "@creel/shared/service-facts";
import { withAwaitedPorts } from "../../../../control/awaited-ports.ts";
import { currentTasks } from "../../../../diagnostics/causes/progress.ts";
import { isJob } from "../../../../state/store/mod.ts";
import { CHANGED_MANUALLY, isChangedManually } from "../manual-changes.ts";
import { beginForUpdate, beginRollout, rolloutIn } from "../rollout/begin.ts";
import { followShare, untilPromotion, withScalingSinceCanary } from "../rollout/canary.ts";
import { conditionsOf, isUnplaced, meetsDependency } from "../rollout/conditions.ts";
import { type Conditions, isPhase, type Transition, transition } from "../rollout/machine.ts";
import { noteOf } from "../rollout/notes.ts";
import { type Observation, observe, phaseOf } from "../rollout/observation.ts";
import { type Probation, probationOf } from "../rollout/probation.ts";
import { fixesSite, siteWatchOf } from "../rollout/sites.ts";
import { rolloutWrites, setState } from "../rollout/state.ts";
import {
  type Round,
  rejectionOf,
  request,
  requestRemoval,
  requestUpdate,
  serviceIn,
  serviceRemoval,
} from "../round.ts";
import { type Target, targetOf } from "../target.ts";
import { failsAsBefore, wasUnproven } from "../unrelated-failures.ts";
import { protectPreviousSpec } from "./added-protections.ts";
import { awaitDataWriters } from "./data-writers.ts";
import { freeCapacity } from "./free-capacity.ts";
import { applyDecision, decisionFor } from "./outcome.ts";
import { displace } from "./removals.ts";

/** Storing a spec fails if the service is modified concurrently. */
const MAX_ATTEMPTS = 5;
/** Poll interval for time-dependent conditions. */
const TICK_MS = 250;

/** The observed services whose step is running, by name. */
type Observations = Map<string, Observation & { conditions: Conditions }>;

/** One round: observes the services, gives each its next state, and decides for the stack. Throws if the managers reject a spec. */
export function rollOut(round: Round): boolean {
  const { view, deployment, now } = round;
  const { steps } = deployment;
  deployment.state = "running";
  if (decisionFor(round).action === "roll-back") return rollBack(round);
  const all = observeAll(round);
  followShare(round, all);
  const probation = probationOf(round, [...all.values()]);
  deployment.probationUntil = probation.until;

  const writes = steps.flatMap((step) => {
    const observed = all.get(step.service);
    const state = step.state === "running" ? (observed?.phase ?? "finishing") : step.state;
    const conditions = observed?.conditions ?? stepConditions(round, step, all);
    const next = transition(state, { ...conditions, hasPassed: probation.hasPassed });
    setState(step, next, now);
    const service = view.serviceByName(step.service);
    if (service && next.state === "applied") beginRollout(round, service.id, service.spec);
    if (!observed) return [];
    recordObservation(observed, next, probation);
    return rolloutWrites(observed, next.state, probation);
  });

  const decision = decisionFor(round);
  if (decision.action === "roll-back") return rollBack(round);
  // in one write, so that all services pass together
  if (writes.length > 0) round.actions.push(write(writes));
  applyDecision(round, decision);
  // one at a time, so that each spec is checked against those before it
  const due = steps.find(
    (step) => step.state === "due" && !isChangedManually(view, deployment, step.service),
  );
  if (due && displace(round, due)) apply(round, due);
  return hasEnded(deployment);
}

/** Returns false while it waits for the new tasks that write to data. */
function rollBack(round: Round): boolean {
  if (round.isDryRun || !awaitDataWriters(round)) applyDecision(round, decisionFor(round));
  return hasEnded(round.deployment);
}

function observeAll(round: Round): Observations {
  const all: Observations = new Map();
  const capacity = freeCapacity(round);
  for (const step of round.deployment.steps) {
    const service = round.view.serviceByName(step.service);
    if (step.state !== "running" || !service) continue;
    const observed = observe(round, step, service, capacity);
    all.set(step.service, { ...observed, conditions: conditionsOf(observed) });
  }
  return all;
}

/** The conditions of a service that has no new tasks to observe. */
function stepConditions(round: Round, step: DeploymentStep, all: Observations): Conditions {
  const { view, deployment } = round;
  const service = view.serviceByName(step.service);
  if (step.awaitsPromotion) return { dependencies: "pending" };
  if (step.state === "waiting") {
    const dependencies = dependencyState(round, step, all);
    if (step.changes || dependencies !== "met") return { dependencies };
    if (deployment.immediate) return { dependencies, work: "none" };
    const isUnproven = service && wasUnproven(view, deployment, step.service);
    return { dependencies, work: isUnproven ? "probation" : "converge" };
  }
  if (step.state === "due" && isChangedManually(view, deployment, step.service))
    return { fatal: { code: "update-failed", text: CHANGED_MANUALLY } };
  if (step.state === "running")
    return { fatal: { code: "update-failed", text: "was removed during the deployment" } };
  if (step.state !== "applied" || !service) return {};
  // under a new leader, the update may have failed and been rolled back already
  const isRolledBack =
    service.updateStatus?.state.startsWith("rollback") && service.updateStatus.startedAt >= step.appliedAt;
  const isStored = !step.changes || isRolledBack || targetFor(round, step).differences.length === 0;
  return isStored ? { firstPhase: phaseOf(round, rolloutIn(round, service)) } : {};
}

function dependencyState(round: Round, step: DeploymentStep, all: Observations): Conditions["dependencies"] {
  let isMet = true;
  for (const { service, condition, optional } of serviceIn(round, step.service).dependsOn) {
    const other = round.deployment.steps.find((each) => each.service === service);
    if (!other || other.state === "done") continue;
    const observed = all.get(service);
    if (!isStepOver(other)) isMet &&= observed !== undefined && meetsDependency(observed, condition);
    else if (!optional && !(other.failsAsBefore && condition === "started")) return "failed";
  }
  return isMet ? "met" : "pending";
}

/** Records the observations that user messages and later decisions need. */
function recordObservation(observed: Observation, next: Transition, { duration }: Probation): void {
  const { round, step, service, rollout, phase, verdict } = observed;
  if (!observed.isCanary && failsAsBefore(observed, next.cause)) step.failsAsBefore = true;
  // an abort stops the new tasks, so the last round before it counts
  if (rollout?.earlier.length && phase !== "aborting" && !service.updateStatus?.state.startsWith("rollback"))
    step.mayReturn =
      (!observed.isCanary &&
        observed.ready.fresh.length > 0 &&
        policyOf(service.spec).data.written.length > 0) ||
      undefined;
  if (!observed.isCanary && fixesSite(round, step, rollout)) round.deployment.fixesSite = true;
  step.note = [
    !round.isDryRun && noteOf(observed, next, duration),
    next.state === "done" && addressNote(round, service),
  ]
    .filter(Boolean)
    .join("; ");
  if (phase === "finishing")
    append(round.warnings, [...(rollout?.warnings ?? []), ...(siteWatchOf(round)?.warnings ?? [])]);
  const wakeAt = round.isDryRun && !isUnplaced(observed) ? verdict.deadline : round.now + TICK_MS;
  const { canary } = round.deployment;
  const isIdle = isHolding(round.deployment) && canary?.percent === canary?.servedPercent;
  if (isPhase(next.state) && !isIdle) round.wakeAt = Math.min(round.wakeAt, wakeAt);
}

/** Stops a cancelled deployment's steps. An unscheduled job is removed, or it would start later. */
export function interrupt(round: Round): void {
  for (const step of round.deployment.steps) {
    const service = round.view.serviceByName(step.service);
    if (!service) continue;
    // The spec may have been applied in a round whose deployment write then conflicted with the cancellation.
    if (step.changes && step.attempts === 0 && targetFor(round, step).differences.length === 0) {
      step.attempts = 1;
      setState(step, { state: "starting" }, round.now);
    }
    const isOpenJob =
      isJob(service) && !hasSchedule(service.spec) && step.attempts > 0 && step.state !== "done";
    if (isOpenJob && currentTasks(round.view, service).every(({ nodeId }) => nodeId === ""))
      round.actions.push(serviceRemoval(service.id));
  }
}

export function targetFor(round: Round, step: DeploymentStep): Target {
  const current = round.view.serviceByName(step.service);
  const forceUpdate = Math.max(step.forceUpdate, current?.spec?.task?.forceUpdate ?? 0);
  const wanted = untilPromotion(round.deployment, serviceIn(round, step.service).spec);
  const scaled = withScalingSinceCanary(round.view, round.deployment, wanted);
  return targetOf(round.view, scaled, current, undefined, forceUpdate);
}

function apply(round: Round, step: DeploymentStep): void {
  const current = round.view.serviceByName(step.service);
  const { spec, differences } = targetFor(round, step);
  const { origin, hasRun } = serviceIn(round, step.service);
  const error = rejectionOf(() => {
    if (step.attempts++ >= MAX_ATTEMPTS) throw invalid("it keeps being modified concurrently");
    if (!current) {
      const value = { spec: withAwaitedPorts("", spec, round.view).spec };
      const serviceId = request(round, { $case: "createService", value });
      beginRollout(round, serviceId, spec);
      const status = { iteration: 1, restingIteration: 1, lastExecution: round.now, schedule: undefined };
      if (hasRun)
        round.actions.push({ kind: { $case: "setJobStatus", value: { serviceId, status, ifVersion: 0 } } });
    } else if (step.becomesJob && isJob(current) !== isJob({ spec })) requestRemoval(round, current);
    // An earlier leader already applied the spec. A second update would make the new spec the rollback target.
    else if (rolloutIn(round, current) && differences.length === 0) step.wasOnProbation = true;
    else {
      // Create the rollout first, so that every new task is covered by it.
      beginForUpdate(round, current, spec);
      requestUpdate(round, current, spec);
      protectPreviousSpec(round);
    }
  });
  const verb = current ? "update" : "create";
  if (error !== undefined)
    throw invalid(`${origin && `${origin}: `}failed to ${verb} service ${step.service}: ${error}`);
  setState(step, { state: "applied" }, round.now);
}

/** Describes the requested static addresses that the service did not get. */
function addressNote({ view }: Round, { spec, virtualIps }: Service): string {
  const wanted = factsIn(spec.labels).addresses;
  const missing = wanted.filter(
    (each) =>
      !virtualIps.some(({ networkId, address }) => address === toAllocate(view.network(networkId)!, each)),
  );
  const position = missing.some((each) => each.includes(":"))
    ? ", at the same offset as its IPv4 address"
    : "";
  return missing.length === 0
    ? ""
    : `the address ${missing.join(", ")} was not assigned: a fixed address requires a new service, and must be free in its network's subnet${position}`;
}
