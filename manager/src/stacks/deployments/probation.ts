// The deployment's part in probations: it begins them, lets them pass together, and ends them.
import { isDeepStrictEqual } from "node:util";
import { append, type Millis, maxOf } from "@creel/shared";
import { CHECK_LABEL, hasWrongCheckLabel } from "@creel/shared/checks";
import { nodesWithout, PROBATION } from "@creel/shared/features";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import type { Service, ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { Overlap, Probation } from "@creel/shared/gen/cluster/v1/probation.ts";
import type { DeploymentStep } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { write } from "@creel/shared/kind";
import { DEPLOYMENTS, hasEnded } from "@creel/shared/kinds/deployment";
import { PROBATIONS } from "@creel/shared/kinds/probation";
import { hostnameOf } from "@creel/shared/node-name";
import { restartConditionOf } from "@creel/shared/stack";
import { withdraw } from "../../loops/updater/failures.ts";
import {
  canAskTasks,
  isJob,
  isLive,
  probationOf,
  type StoreView,
  servingTasks,
  taskPorts,
  wasUnproven,
} from "../../store/mod.ts";
import { checksOfService } from "../probation/judgement.ts";
import { overlapOf } from "./overlap.ts";
import type { Round } from "./round.ts";

const DEFAULT_MS = 20_000;
/** A new leader watches for so long itself: nodes could not report while there was none. */
const NEW_LEADER_MS = 10_000;
/** A task that is restarted only after such a pause is meant to end. */
const PERIODIC_MS = 30_000;

/** How long a service's new tasks have to prove themselves. */
export function durationOf({ deployment }: Round, { spec }: Service): Millis {
  return spec?.update?.monitor || (deployment.probation ?? DEFAULT_MS);
}

/** The probation of a step's service in this deployment. */
export function probationIn(
  { view, deployment }: Round,
  service: Service | undefined,
): Probation | undefined {
  const probation = view.of(PROBATIONS).get(service?.id ?? "");
  return probation?.deployment === deployment.id ? probation : undefined;
}

/** Whether the requests that try a service differ between two of its specs in more than their hosts. */
export function changesChecks(before: ServiceSpec | undefined, after: ServiceSpec | undefined): boolean {
  const ways = (spec: ServiceSpec | undefined) =>
    checksOfService(spec).map(({ port, path, h2c }) => `${port} ${path} ${h2c}`);
  return ways(after).some((way) => !ways(before).includes(way));
}

/** Puts a service on probation that is about to get this spec, if that replaces its tasks or changes the way to them. */
export function beginForUpdate(round: Round, service: Service, next: ServiceSpec): void {
  const current = service.spec;
  const whatRuns = (spec: ServiceSpec) => [spec.task, taskPorts(spec.endpoint?.ports ?? [])];
  if (!current) return;
  if (isDeepStrictEqual(whatRuns(current), whatRuns(next)) && !changesChecks(current, next)) {
    if (hasNoReplicas(current) && !hasNoReplicas(next)) beginForNew(round, service.id, next);
    else beginAfterFailure(round, service, next);
    return;
  }
  const earlier = round.view.recordsOfService(service.id).filter(isLive);
  begin(round, service.id, next, {
    earlier: earlier.map(({ id }) => id),
    overlap: overlapOf(round.view, current, next),
    // what is rolled back is not to serve any longer than it must
    releasesOld: round.deployment.rollbackTo > 0,
  });
}

/** Whether the service is scaled to nothing. */
export const hasNoReplicas = ({ mode }: ServiceSpec): boolean =>
  mode?.$case === "replicated" && mode.value.replicas === 0;

/** Puts a service on probation that gets its first tasks. */
export function beginForNew(round: Round, serviceId: string, spec: ServiceSpec): void {
  begin(round, serviceId, spec, {});
}

/** A service that has kept the version with which it has failed has to prove itself again, though it does not change. */
export function beginAfterFailure(round: Round, { id }: Service, spec: ServiceSpec): void {
  if (wasUnproven(round.view, round.deployment, spec.name)) begin(round, id, spec, {});
}

function begin(round: Round, id: string, spec: ServiceSpec, more: Partial<Probation>): void {
  const { view, deployment } = round;
  const hasChecks = checksOfService(spec).length > 0;
  const isPeriodic =
    !hasChecks && restartConditionOf(spec) === "any" && (spec.task?.restart?.delay ?? 0) >= PERIODIC_MS;
  if (isJob({ spec }) || isPeriodic) return;
  const outdated = nodesWithout(PROBATION, view.nodes()).map(hostnameOf);
  if (outdated.length > 0) {
    round.warnings.push(
      `new versions get no probation until these managers are upgraded: ${outdated.sort().join(", ")}`,
    );
    return;
  }
  if (hasWrongCheckLabel(spec))
    round.warnings.push(
      `service ${spec.name}: the label ${CHECK_LABEL} is ignored: give it a path such as /shop, or none`,
    );
  const step = deployment.steps.find(({ service }) => service === spec.name);
  if (step) step.wasOnProbation = true;
  if (view.of(PROBATIONS).get(id)?.deployment === deployment.id) return;
  const probation = Probation.fromPartial({
    id,
    deployment: deployment.id,
    overlap: Overlap.OVERLAP_NEVER,
    hasChecks,
    passed: round.planning || deployment.immediate,
    ...more,
  });
  round.actions.push(write([PROBATIONS.put(probation)]));
}

/** Lets all probations pass when the last is over, and nothing else is left that could fail. */
export function passProbations(round: Round): void {
  const { view, deployment, now, leadsSince } = round;
  const open = deployment.steps.flatMap((step) => {
    const service = step.state === "running" ? view.serviceByName(step.service) : undefined;
    const probation = probationIn(round, service);
    return service && probation && !probation.passed ? [{ step, service, probation }] : [];
  });
  if (open.length === 0) return;
  const isSettled = (step: DeploymentStep) =>
    open.some((each) => each.step === step)
      ? step.servingSince > 0
      : !step.changes || ["done", "failed", "skipped"].includes(step.state);
  const endOf = ({ step, service }: (typeof open)[number]) => {
    const duration = durationOf(round, service);
    return Math.max(step.servingSince + duration, leadsSince + Math.min(duration, NEW_LEADER_MS));
  };
  const until = deployment.steps.every(isSettled)
    ? Math.max(maxOf(open.map(endOf), 0), deployment.probationUntil || now)
    : 0;
  deployment.probationUntil = until;
  if (until === 0) return;
  // Missing numbers are no good numbers.
  const isUnseen = ({ service, probation }: (typeof open)[number]) =>
    probation.lookedAt < until &&
    servingTasks(view, service).some(({ nodeId }) => canAskTasks(view.node(nodeId)));
  if (now < until) round.wakeAt = Math.min(round.wakeAt, until);
  else if (!open.some(isUnseen) && open.every(({ probation }) => !probation.fault))
    round.actions.push(
      write(
        open.map(({ probation }) => PROBATIONS.put({ ...probation, passed: true }, probation.meta?.version)),
      ),
    );
}

/** For a plan, in which nothing could prove itself: lets the probations pass that were under way. */
export function skipProbations(view: StoreView): Action[] {
  const open = view
    .of(PROBATIONS)
    .list()
    .filter(({ passed }) => !passed);
  return open.length > 0 ? [write(open.map((each) => PROBATIONS.put({ ...each, passed: true })))] : [];
}

/** Keeps visitors from what a deployment that has failed leaves behind. To be called before its services go back. */
export function abortProbations(round: Round): void {
  for (const step of round.deployment.steps) abortProbation(round, step);
}

/** Likewise for one service. */
export function abortProbation({ view, actions }: Round, step: DeploymentStep): void {
  if (step.state === "running") step.note = "";
  const service = view.serviceByName(step.service);
  if (!service || !probationOf(view, service) || service.spec?.update?.failureAction === "continue") return;
  append(actions, withdraw(view, service, step.state === "failed" ? "all" : "withheld"));
}

/** Removes the probations whose steps have ended. */
export function removeEndedProbations(view: StoreView): Action[] {
  const ended = view
    .of(PROBATIONS)
    .list()
    .filter((probation) => {
      const deployment = view.of(DEPLOYMENTS).get(probation.deployment);
      const name = view.service(probation.id)?.spec?.name;
      const state = deployment?.steps.find(({ service }) => service === name)?.state;
      return !deployment || hasEnded(deployment) || state === "done" || state === "failed";
    });
  return ended.length > 0 ? [write(ended.map(({ id, meta }) => PROBATIONS.remove(id, meta?.version)))] : [];
}
