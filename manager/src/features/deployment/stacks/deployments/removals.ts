// A deployment removes obsolete services last, so that a failure causes no outage. A service that conflicts with a new spec is
// "displaced": removed just before that spec is applied, and recreated if the deployment fails.

import { maxOf } from "@creel/shared";
import type { Service, ServiceSpec, TaskSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { DeploymentStep, DisplacedService } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { HostPorts, hostPortName } from "@creel/shared/host-ports";
import { deploymentsOf } from "@creel/shared/kinds/deployment";
import { sharePlace } from "@creel/shared/mount-kinds";
import { policyOf } from "@creel/shared/policy";
import { factsIn } from "@creel/shared/service-facts";
import { mayStillBeRunning } from "../../../../orchestration/loops/jobs/run.ts";
import { isJob, stackOf, withRequestedPorts } from "../../../../state/store/mod.ts";
import { HTTP_PORT, HTTPS_PORT, publishes } from "../../../network/sites/claims.ts";
import { isChangedManually } from "../manual-changes.ts";
import { actionFor, isDue, type Round, rejectionOf, request, requestRemoval, serviceIn } from "../round.ts";
import { targetOf } from "../target.ts";
import { convertedData } from "./converted-data.ts";

/** How long a removed service's task may take to end, beyond its grace period. */
const STOPPING_MS = 30_000;

/** Removes the next of the services that the deployment is to remove. Returns true if none is left. */
export function removeObsolete(round: Round): boolean {
  const [service] = obsoleteServices(round);
  if (service) requestRemoval(round, service);
  return !service;
}

/** Warnings about the services that a failed deployment did not remove. */
export function keptWarnings(round: Round): string[] {
  return obsoleteServices(round).map(
    ({ spec }) => `service ${spec?.name} was not removed because the deployment failed`,
  );
}

/** The services that the deployment has yet to remove. */
export function obsoleteServices({ view, deployment }: Round): Service[] {
  return deployment.remove
    .filter((name) => !isChangedManually(view, deployment, name))
    .flatMap((name) => view.serviceByName(name) ?? [])
    .filter((service) => stackOf(service) === deployment.stack);
}

/** Removes the next obsolete service that conflicts with the step's service. Returns true once the step can proceed. */
export function displace(round: Round, step: DeploymentStep): boolean {
  const { spec: wanted } = serviceIn(round, step.service);
  for (const old of obsoleteServices(round)) {
    const what = conflictingResource(old.spec, wanted, round.view.serviceByName(step.service)?.spec);
    if (!what) continue;
    removeFirst(round, old, step.service, what);
    return false;
  }
  // Wait for the old tasks to exit: the scheduler does not detect conflicts on the host network or on data.
  const mustWait = wanted?.task?.hostNetwork || policyOf(wanted).data.written.length > 0;
  return !(mustWait && isStillStopping(round, step));
}

/** Removes a service ahead of time, since the service `by` takes over `what`. Takes two rounds. */
export function removeFirst(round: Round, service: Service, by: string, what: string): void {
  const { id, spec } = service;
  const { displaced } = round.deployment;
  // Store the spec one round before the removal, so that a new leader can always restore the service.
  if (displaced.some((each) => each.spec?.name === spec?.name)) requestRemoval(round, service);
  else displaced.push({ id, spec, by });
  round.warnings.push(`removing service ${spec?.name} first, because ${by} takes over its ${what}`);
}

/** Whether a service displaced by this step still has a task, and its stop timeout has not passed. */
export function isStillStopping(round: Round, step: DeploymentStep): boolean {
  const { view, deployment } = round;
  const removed = deployment.displaced.filter(({ by }) => by === step.service);
  if (removed.length === 0) return false;
  const grace = maxOf(removed.map(({ spec }) => spec?.task?.container?.stopGracePeriod ?? 0));
  const end = step.appliedAt + STOPPING_MS + grace;
  const isStopping = removed
    .flatMap(({ id }) => (view.service(id) ? [] : view.recordsOfService(id)))
    .some((task) => mayStillBeRunning(view, task));
  return isStopping && !isDue(round, end);
}

/**
 * Describes a resource that both services need exclusively. Data that `wanted` already wrote to under its `earlier` spec stays
 * shared.
 */
function conflictingResource(
  old: ServiceSpec,
  wanted: ServiceSpec,
  earlier?: ServiceSpec,
): string | undefined {
  const portsOf = (spec: ServiceSpec) =>
    (withRequestedPorts(spec).endpoint?.ports ?? []).filter(({ publishedPort }) => publishedPort !== 0);
  const needed = new HostPorts(portsOf(wanted));
  const published = portsOf(old).find((each) => needed.conflictsWith(each));
  if (published) return `port ${hostPortName(published)}`;
  const routesOf = (spec: ServiceSpec) => policyOf(spec).routes.map(({ id }) => id);
  const route = routesOf(old).find((id) => routesOf(wanted).includes(id));
  if (route) return `route ${route}`;
  const blocks = (a: ServiceSpec, b: ServiceSpec, port: number) =>
    publishes(a, port) && routesOf(b).length > 0;
  const port = [HTTP_PORT, HTTPS_PORT].find((each) => blocks(old, wanted, each) || blocks(wanted, old, each));
  if (port) return `port ${port}`;
  if (isJob({ spec: old }) || isJob({ spec: wanted })) return undefined;
  // it may listen on any port of the node
  if (old.task?.hostNetwork && wanted.task?.hostNetwork && !earlier?.task?.hostNetwork)
    return "ports on the host network";
  const address = factsIn(old.labels).addresses.find((each) =>
    factsIn(wanted.labels).addresses.includes(each),
  );
  if (address) return `address ${address}`;
  const data = policyOf(old).data.written.find((mount) => {
    const writes = (spec?: ServiceSpec) => policyOf(spec).data.written.some((own) => sharePlace(own, mount));
    return writes(wanted) && !writes(earlier);
  });
  return data && `data in ${data.source}`;
}

/** Whether the task reserves CPU, memory or devices. */
function reserves(task: TaskSpec | undefined): boolean {
  const { nanoCpus = 0, memoryBytes = 0, generic = {} } = task?.reservations ?? {};
  return [nanoCpus, memoryBytes, ...Object.values(generic)].some((amount) => amount !== 0);
}

/** Recreates the next service that a failed deployment displaced. Returns true if none is left. */
export function restoreDisplaced(round: Round): boolean {
  const [first] = round.deployment.displaced;
  if (first && restore(round, first)) round.deployment.displaced.shift();
  return !first;
}

/** Returns false if it takes another round. */
function restore(round: Round, { spec, by }: DisplacedService): boolean {
  const { view, deployment, warnings } = round;
  const step = deployment.steps.find(({ service }) => service === by);
  const hasSucceeded = !deployment.undone && step?.state === "done";
  const last = deploymentsOf(view, deployment.stack).findLast(
    (each) => each.startedAt > 0 || !each.cancellation,
  );
  if (!spec || hasSucceeded || last?.id !== deployment.id || view.serviceByName(spec.name)) return true;

  const successor = view.serviceByName(by);
  const isNew = actionFor(deployment, by) === "create";
  const holdsItsCapacity = isNew && reserves(spec.task) && reserves(successor?.spec?.task);
  const kept =
    successor?.spec &&
    (conflictingResource(spec, successor.spec) ?? (holdsItsCapacity ? "reserved resources" : undefined));
  const error = rejectionOf(() => {
    if (!successor || !kept)
      request(round, { $case: "createService", value: targetOf(view, withRequestedPorts(spec), undefined) });
    else if (isNew && step && !convertedData(round, { step, service: successor, before: spec }))
      requestRemoval(round, successor);
    else warnings.push(`service ${spec.name} was not restored: ${by} still uses its ${kept}`);
  });
  if (error !== undefined) warnings.push(`service ${spec.name} cannot be restored: ${error}`);
  return round.actions.length === 0;
}
