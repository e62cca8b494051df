import type { Service } from "../gen/creel/cluster/v1/objects.ts";
import { Sleep, WakeLease } from "../gen/creel/cluster/v1/sleep.ts";
import { defineKind, type Kind, type Objects, type Stored } from "./kind.ts";
import { isRollingOut } from "./rollout.ts";

/** The services that are not awake, by their ids. */
export const SLEEPS: Kind<Sleep> = defineKind("sleep", Sleep);

/** The services that a client's command keeps awake, by their ids. */
export const WAKE_LEASES: Kind<WakeLease> = defineKind("wake-lease", WakeLease);

/** Whether the service sleeps and all is well with that: nothing is about to wake it, and its latest wake has not failed. */
export function sleepsSoundly(
  view: { of<T extends Stored>(kind: Kind<T>): Objects<T> },
  service: Service,
): boolean {
  const sleep = view.of(SLEEPS).get(service.id);
  if (sleep?.phase !== "asleep" || sleep.failure) return false;
  return !hasChangedIn(sleep, service) && !isRollingOut(view, service.id);
}

/** Whether the service has changed during this phase of its sleep. Any change wakes it: Docker's client waits for its tasks after each. */
export function hasChangedIn(sleep: Sleep, { meta, specVersion }: Service): boolean {
  return sleep.specVersion !== specVersion || (meta?.version ?? 0) > (sleep.meta?.version ?? 0);
}
