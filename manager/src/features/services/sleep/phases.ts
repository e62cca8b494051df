// Transitions of a service's sleep record: dozing, asleep, due (waiting for dependencies), starting, and failed. An awake
// service has no record.
import { backoff, type Millis } from "@creel/shared";
import type { ObjectWrite } from "@creel/shared/gen/cluster/v1/control.ts";
import { Sleep, type WakeFailure } from "@creel/shared/gen/cluster/v1/sleep.ts";
import { ABSENT } from "@creel/shared/kind";
import { SLEEPS } from "@creel/shared/kinds/sleep";
import { Progress } from "../../../diagnostics/causes/progress.ts";
import { acceptsTraffic, isLive, type StoreView } from "../../../state/store/mod.ts";
import { isSite, type Sleeper } from "./sleepers.ts";

/** Backoff after a failed wake. */
const RETRY_MS = { first: 10_000, longest: 300_000 };

/** Begins a sleep. A service with a route dozes first, as a request may be on its way. */
export function fallAsleep(view: StoreView, sleeper: Sleeper, reason: string, now: Millis): ObjectWrite {
  const { service, idleMs, waitMs } = sleeper;
  const sleep = Sleep.fromPartial({
    id: service.id,
    phase: idleMs === undefined ? "asleep" : "dozing",
    since: now,
    number: view.index,
    nodeId: view.recordsOfService(service.id).find(isLive)?.nodeId ?? "",
    specVersion: service.specVersion,
    reason,
    wait: waitMs,
  });
  return SLEEPS.put(sleep, ABSENT);
}

/** The write fails if the record was changed concurrently. */
export function updateSleep(sleep: Sleep, changes: Partial<Sleep>): ObjectWrite {
  return SLEEPS.put({ ...sleep, ...changes }, sleep.meta?.version);
}

/** Marks the service as awake by deleting its record. */
export function endSleep({ id, meta }: Sleep): ObjectWrite {
  return SLEEPS.remove(id, meta?.version);
}

/** Cancels a doze, or starts the service once its dependencies are awake. */
export function wake(
  view: StoreView,
  sleeper: Sleeper,
  sleep: Sleep,
  reason: string,
  now: Millis,
): ObjectWrite {
  if (sleep.phase === "dozing") return endSleep(sleep);
  const { specVersion } = sleeper.service;
  return updateSleep(sleep, {
    phase: sleepingDependencies(view, sleeper).length > 0 ? "due" : "starting",
    since: now,
    specVersion,
    reason,
    wait: sleeper.waitMs,
    // A service with dependents must not wait for the preview, since they start only after it.
    awaitsPreview: sleeper.dependents.length === 0 && sleeper.companions.some(isSite),
    // A new spec version resets the failure count.
    failure: specVersion === sleep.specVersion ? sleep.failure : undefined,
  });
}

/** Marks a wake as failed. The sleep gets a new number, so that the requests that triggered this wake do not trigger another. */
export function failWake(
  view: StoreView,
  sleep: Sleep,
  { code, text, retryAt = 0 }: Pick<WakeFailure, "code" | "text"> & { retryAt?: Millis },
  now: Millis,
): ObjectWrite {
  const attempts = (sleep.failure?.attempts ?? 0) + 1;
  const failure: WakeFailure = {
    code,
    text,
    since: sleep.failure?.since ?? now,
    attempts,
    retryAt: Math.max(retryAt, now + backoff(RETRY_MS.first, RETRY_MS.longest, attempts)),
  };
  // Drop the preferred node, which may be the cause.
  return updateSleep(sleep, { phase: "failed", since: now, number: view.index, nodeId: "", failure });
}

/** Whether a service that wakes can be used. */
export function isUp(view: StoreView, { service }: Sleeper, now: Millis): boolean {
  return (
    view.recordsOfService(service.id).some(acceptsTraffic) || new Progress(view, service, now).completed > 0
  );
}

/** The sleeps of the dependencies that have yet to wake. */
export function sleepingDependencies(view: StoreView, { dependencies }: Sleeper): Sleep[] {
  return dependencies.flatMap(({ service }) => view.of(SLEEPS).get(service.id) ?? []);
}

/** Whether it has no tasks, and is not about to get any. */
export function isStopped(view: StoreView, { service }: Sleeper): boolean {
  const phase = view.of(SLEEPS).get(service.id)?.phase;
  return phase === "asleep" || phase === "failed";
}
