// Commands such as `creel exec` keep a service awake by a lease, which expires once their client stops renewing it.
import { type Millis, minOf } from "@creel/shared";
import type { ObjectWrite } from "@creel/shared/gen/cluster/v1/control.ts";
import { ABSENT, write } from "@creel/shared/kind";
import { WAKE_LEASES } from "@creel/shared/kinds/sleep";
import type { Proposal, RequestContext } from "../../../control/proposal.ts";
import type { Loop } from "../../../orchestration/loops/mod.ts";
import { sleepersOf } from "./sleepers.ts";

/** A lease lasts for the service's idle time, with this minimum. */
const MIN_LEASE_MS = 60_000;
/** Throttles renewals: a waiting client repeats its request several times a second. */
const MIN_RENEWAL_MS = 5_000;

/** Takes or renews the lease of a service. Does nothing for one that never sleeps. */
export function wakeService(id: string, { view, clock }: RequestContext): Proposal {
  const renewedAt = view.of(WAKE_LEASES).get(id)?.meta.updatedAt ?? -Infinity;
  const isDue = sleepersOf(view).has(id) && Math.abs(clock.now() - renewedAt) >= MIN_RENEWAL_MS;
  return { actions: isDue ? [write([WAKE_LEASES.put({ id, meta: undefined })])] : [], id, warnings: [] };
}

/** A precondition that fails its batch of writes if the service has acquired a lease in the meantime. */
export function unlessLeased(id: string): ObjectWrite {
  return WAKE_LEASES.remove(id, ABSENT);
}

/** Removes expired leases. A new leader counts from its own start, because nobody could renew them without a leader. */
export function expireLeases(): Loop {
  const seen = new Map<string, { version: number; since: Millis; expiresAt: Millis }>();
  return (view, _changed, { now }) => {
    const leases = view.of(WAKE_LEASES);
    for (const id of seen.keys()) if (!leases.get(id)) seen.delete(id);
    for (const { id, meta } of leases.list()) {
      const known = seen.get(id);
      const since = known?.version === meta.version ? known.since : now;
      const duration = Math.max(MIN_LEASE_MS, sleepersOf(view).get(id)?.idleMs ?? 0);
      seen.set(id, { version: meta.version, since, expiresAt: since + duration });
    }
    const actions = [...seen].flatMap(([id, { version, expiresAt }]) =>
      expiresAt <= now ? [write([WAKE_LEASES.remove(id, version)])] : [],
    );
    const wakeAt = minOf([...seen.values()].map(({ expiresAt }) => expiresAt).filter((at) => at > now));
    return { actions, wakeAt };
  };
}
