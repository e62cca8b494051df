import { isDeepStrictEqual } from "node:util";
import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import { ABSENT, type Stored, writeIfAny } from "@creel/shared/kind";
import { DEPLOYMENTS, hasEnded } from "@creel/shared/kinds/deployment";
import { OWNERSHIPS, outlivesStack, SERVICE_LIMITS } from "@creel/shared/kinds/owners";
import { directoryOf, USERS } from "@creel/shared/kinds/users";
import { Owners } from "@creel/shared/owners";
import type { Loop } from "../../../orchestration/loops/loop.ts";
import { type ChangeSet, changesOf, hasChangesOf } from "../../../state/store/mod.ts";

/** Grace period for a record whose object a deployer has not created yet. */
const UNUSED_MS = 10 * 60_000;
const MAX_WRITES = 500;

/** In a cluster with users, creates missing ownership records and deletes those of removed objects. */
export function owners(): Loop {
  let wakeAt = Number.POSITIVE_INFINITY;
  return (view, changed, { now }) => {
    if (!directoryOf(view)) return { actions: [] };
    if (wakeAt > now && !concerns(changed)) return { actions: [], wakeAt };
    wakeAt = Number.POSITIVE_INFINITY;
    const isOld = ({ meta }: Stored): boolean => {
      const time = (meta?.updatedAt ?? 0) + UNUSED_MS;
      if (time > now) wakeAt = Math.min(wakeAt, time);
      return time <= now;
    };
    const found = new Owners(view);
    const records = view.of(OWNERSHIPS);
    const present = new Set(found.list().map(({ id }) => id));
    // A queued deployment has not created its objects yet.
    const isIdle = view.list(DEPLOYMENTS).every(hasEnded);
    const writes = [
      ...found
        .unrecorded()
        .map((owner) =>
          OWNERSHIPS.put({ ...owner, meta: undefined }, records.get(owner.id)?.meta?.version ?? ABSENT),
        ),
      ...view
        .list(OWNERSHIPS)
        .filter((each) => isIdle && !present.has(each.id) && !outlivesStack(each.id) && isOld(each))
        .map(({ id, meta }) => OWNERSHIPS.remove(id, meta?.version)),
      ...view
        .list(SERVICE_LIMITS)
        .filter((each) => isIdle && !view.serviceByName(each.id) && isOld(each))
        .map(({ id, meta }) => SERVICE_LIMITS.remove(id, meta?.version)),
    ];
    return { actions: writeIfAny(writes.slice(0, MAX_WRITES)), wakeAt };
  };
}

function concerns(changed: ChangeSet): boolean {
  const { full, services, networks, secrets, configs, nodes } = changed;
  const volumesOf = (node: Node | undefined) => [node?.description?.volumes, node?.description?.volumeFacts];
  return (
    full ||
    services.size + networks.size + secrets.size + configs.size > 0 ||
    hasChangesOf(changed, USERS, OWNERSHIPS, SERVICE_LIMITS) ||
    changesOf(DEPLOYMENTS, changed).some(({ after }) => !after || hasEnded(after)) ||
    nodes.values().some(({ before, after }) => !isDeepStrictEqual(volumesOf(before), volumesOf(after)))
  );
}
