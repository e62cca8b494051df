// The read-only interface to the sleep (scale-to-zero) feature.

import type { Millis } from "@creel/shared";
import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { ProxyBackends } from "@creel/shared/gen/cluster/v1/routes.ts";
import type { Sleep } from "@creel/shared/gen/cluster/v1/sleep.ts";
import type { Deployment } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { contentOf, currentDeployment } from "@creel/shared/kinds/deployment";
import { hasChangedDuringSleep, isStablyAsleep, SLEEPS } from "@creel/shared/kinds/sleep";
import { policyOf } from "@creel/shared/policy";
import { factsIn } from "@creel/shared/service-facts";
import { type ChangeSet, changesOf, isUpdating, type StoreView, stackOf } from "../store/mod.ts";
import { isPreview } from "./preview-state.ts";

export { isStablyAsleep };

/** Whether the service neither sleeps, nor is falling asleep or waking. */
export function isAwake(view: StoreView, { id }: Pick<Service, "id">): boolean {
  return view.of(SLEEPS).get(id) === undefined;
}

/** Whether any service is not awake. */
export function hasSleepers(view: StoreView): boolean {
  return view.of(SLEEPS).size > 0;
}

/** The services whose sleep has begun, changed or ended. */
export function sleepChanges(changes: ChangeSet): { id: string; hasWoken: boolean }[] {
  return changesOf(SLEEPS, changes).map(({ before, after }) => ({
    id: (after ?? before).id,
    hasWoken: !after,
  }));
}

/**
 * The sleep state: the last task's node and version, the start of the phase, and any wake failure. Undefined if the service is
 * awake.
 */
export function sleepOf(
  view: StoreView,
  id: string,
): Pick<Sleep, "nodeId" | "specVersion" | "since" | "failure"> | undefined {
  return view.of(SLEEPS).get(id);
}

/** The reason for a wake-up that failed after `since`. A failed wake-up leaves no tasks that would show it. */
export function failedWake(view: StoreView, service: Service, since: Millis): string | undefined {
  const sleep = view.of(SLEEPS).get(service.id);
  if (!sleep?.failure || sleep.since < since || hasChangedDuringSleep(sleep, service)) return undefined;
  return sleep.phase === "failed" || sleep.phase === "asleep" ? sleep.failure.text : undefined;
}

/** Overrides for the service's proxy entry while it is not awake. */
export function backendsInSleep(view: StoreView, { id }: Service): Partial<ProxyBackends> {
  const sleep = view.of(SLEEPS).get(id);
  if (!sleep) return {};
  return {
    ...((sleep.phase !== "starting" || sleep.awaitsPreview) && { tasks: [] }),
    sleep: sleep.number,
    holdSeconds: Math.ceil(sleep.wait / 1000),
    wakeFailure: sleep.phase === "failed" ? sleep.failure?.code : undefined,
  };
}

/** Whether the service should have no tasks until it is woken. Its spec keeps its replica count. */
export function isAsleep(view: StoreView, { id }: Pick<Service, "id">): boolean {
  const phase = view.of(SLEEPS).get(id)?.phase;
  return phase === "asleep" || phase === "due" || phase === "failed";
}

/** The number of replicas that should run now; 0 if the service is asleep, stopped or not replicated. */
export function wantedReplicas(view: StoreView, service: Service): number {
  const { mode } = service.spec;
  return mode?.$case === "replicated" && !service.stopped && !isAsleep(view, service)
    ? mode.value.replicas
    : 0;
}

/**
 * The replica count that health is measured against. Unlike `wantedReplicas`, it is nonzero while a wake-up is due or has
 * failed.
 */
export function expectedReplicas(view: StoreView, service: Service): number {
  const { mode } = service.spec;
  return mode?.$case === "replicated" && !service.stopped && !isStablyAsleep(view, service)
    ? mode.value.replicas
    : 0;
}

/** The sleeps that a deployment ends: those of changed services, of their dependencies, and of services that failed to wake. */
export function sleepsEndedBy(view: StoreView, { steps, content }: Deployment): Sleep[] {
  const sleeps = view.of(SLEEPS);
  if (sleeps.size === 0) return [];
  const changed = new Set(steps.filter(({ changes }) => changes).map(({ service }) => service));
  const needed = new Set(
    contentOf(view, content)
      .services.filter(({ spec }) => changed.has(spec.name))
      .flatMap(({ dependsOn }) => dependsOn.map(({ service }) => service)),
  );
  return steps.flatMap(({ service: name }) => {
    const sleep = sleeps.get(view.serviceByName(name)?.id ?? "");
    return sleep && (changed.has(name) || needed.has(name) || sleep.failure) ? [sleep] : [];
  });
}

/**
 * Whether the job wakes this service of its stack. It wakes services that sleep along with their dependents (such as a
 * database), all services of a preview, and the service of which it is a one-off task.
 */
export function isWokenByJob(view: StoreView, service: Service, job: Service): boolean {
  const stack = stackOf(job);
  if (stack === undefined || stackOf(service) !== stack) return false;
  if (policyOf(service.spec).sleep?.dependents.length || isPreview(view, stack)) return true;
  const { runOf } = factsIn(job.spec.labels);
  return runOf !== undefined && service.spec.name === `${stack}_${runOf}`;
}

/**
 * The services that must wake before a run of the job begins. A service that failed to wake does not block the job, which may
 * be what repairs it. Nor does a wake-up during a deployment or update: it has no timeout, and a deployment has its own order.
 */
export function awaitedByJob(view: StoreView, job: Service): Service[] {
  const stack = stackOf(job);
  const sleeps = view.of(SLEEPS);
  if (stack === undefined || sleeps.size === 0 || currentDeployment(view, stack)) return [];
  return sleeps
    .list()
    .flatMap(({ id, failure }) => (failure ? [] : (view.service(id) ?? [])))
    .filter((each) => isWokenByJob(view, each, job) && !isUpdating(each));
}
