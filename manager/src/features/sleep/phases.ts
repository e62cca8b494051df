// The writes that take a service from one phase of its sleep to another.
import { backoff, type Millis } from "@creel/shared";
import type { ObjectWrite } from "@creel/shared/gen/cluster/v1/control.ts";
import { Sleep, type WakeFailure } from "@creel/shared/gen/cluster/v1/sleep.ts";
import { ABSENT } from "@creel/shared/kind";
import { SLEEPS } from "@creel/shared/kinds/sleep";
import { Progress } from "../../diagnostics/causes/progress.ts";
import { acceptsTraffic, isLive, type StoreView } from "../../state/store/mod.ts";
import { isSite, type Sleeper } from "./sleepers.ts";

/** After a failed wake, none is tried for so long. */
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

/** Changes a sleep, unless somebody else has. */
export function change(sleep: Sleep, changes: Partial<Sleep>): ObjectWrite {
  return SLEEPS.put({ ...sleep, ...changes }, sleep.meta?.version);
}

/** The service is awake. */
export function end({ id, meta }: Sleep): ObjectWrite {
  return SLEEPS.remove(id, meta?.version);
}

/** Ends a doze, or has the service start as soon as its dependencies have. */
export function wake(
  view: StoreView,
  sleeper: Sleeper,
  sleep: Sleep,
  reason: string,
  now: Millis,
): ObjectWrite {
  if (sleep.phase === "dozing") return end(sleep);
  const { specVersion } = sleeper.service;
  return change(sleep, {
    phase: awaitedBy(view, sleeper).length > 0 ? "due" : "starting",
    since: now,
    specVersion,
    reason,
    wait: sleeper.waitMs,
    // its dependents start only after it
    awaitsPreview: sleeper.dependents.length === 0 && sleeper.companions.some(isSite),
    // another version has not failed yet
    failure: specVersion === sleep.specVersion ? sleep.failure : undefined,
  });
}

/** Gives a wake up. The requests that have asked for it do not ask for the next, as that is the end of another sleep. */
export function fail(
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
  // its node may be what is wrong
  return change(sleep, { phase: "failed", since: now, number: view.index, nodeId: "", failure });
}

/** Whether a service that wakes can be used. */
export function isUp(view: StoreView, { service }: Sleeper, now: Millis): boolean {
  return (
    view.recordsOfService(service.id).some(acceptsTraffic) || new Progress(view, service, now).completed > 0
  );
}

/** The sleeps of the dependencies that have yet to wake. */
export function awaitedBy(view: StoreView, { dependencies }: Sleeper): Sleep[] {
  return dependencies.flatMap(({ service }) => view.of(SLEEPS).get(service.id) ?? []);
}

/** Whether it has no tasks, and is not about to get any. */
export function isStopped(view: StoreView, { service }: Sleeper): boolean {
  const phase = view.of(SLEEPS).get(service.id)?.phase;
  return phase === "asleep" || phase === "failed";
}
