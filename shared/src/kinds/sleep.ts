import type { Service } from "../gen/creel/cluster/v1/objects.ts";
import { Sleep, WakeLease } from "../gen/creel/cluster/v1/sleep.ts";
import { defineKind, type Kind, type Objects, type Stored } from "./kind.ts";
import { isRollingOut } from "./rollout.ts";

/** The services that are not awake, by their ids. */
export const SLEEPS: Kind<Sleep> = defineKind("sleep", Sleep);

/** The services that a client's command keeps awake, by their ids. */
export const WAKE_LEASES: Kind<WakeLease> = defineKind("wake-lease", WakeLease);

/** Whether the service is asleep, with no pending wake and no failed last wake. */
export function isStablyAsleep(
  view: { of<T extends Stored>(kind: Kind<T>): Objects<T> },
  service: Service,
): boolean {
  const sleep = view.of(SLEEPS).get(service.id);
  if (sleep?.phase !== "asleep" || sleep.failure) return false;
  return !hasChangedDuringSleep(sleep, service) && !isRollingOut(view, service.id);
}

/**
 * Whether the service has changed during this sleep phase. Any change wakes it, because Docker's client then waits for its
 * tasks.
 */
export function hasChangedDuringSleep(sleep: Sleep, { meta, specVersion }: Service): boolean {
  return sleep.specVersion !== specVersion || (meta?.version ?? 0) > (sleep.meta?.version ?? 0);
}
