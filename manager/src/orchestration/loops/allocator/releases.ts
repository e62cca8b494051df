// A node that has lost contact keeps forwarding by its last endpoint tables. So an address that it knew goes to no other service
// until it returns or is removed. A node is marked down only some time after it was cut off, so every release is kept for a while.

import type { Millis } from "@creel/shared";
import type { AddressRelease, ReleasedAddress } from "@creel/shared/gen/cluster/v1/addresses.ts";
import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import { writeIfAny } from "@creel/shared/kind";
import { ADDRESS_RELEASES, hasLeft, inBatches, isReady, type StoreView } from "../../../state/store/mod.ts";
import type { Loop } from "../loop.ts";

/** A node that is ready for this long under one leader has its endpoint tables. It is at least twice the heartbeat timeout. */
const contactMs = (view: StoreView): Millis =>
  Math.max(60_000, 6 * (view.cluster().spec?.heartbeatPeriod ?? 0));

/** The nodes that have lost contact, and may come back. */
export function lostNodes(view: StoreView): Node[] {
  return view.nodes().filter((node) => !isReady(node) && !hasLeft(node));
}

/** Whether a lost node may know the address as its former service's. */
export function mayKnow({ status }: Node, { usedSince }: ReleasedAddress): boolean {
  return usedSince <= (status?.since ?? 0);
}

/** Removes the records of released addresses that no node knows any more. */
export function addressReleases(): Loop {
  let sweepAt: Millis | undefined;
  return (view, _changed, { now }) => {
    const releases = view.of(ADDRESS_RELEASES);
    sweepAt = releases.size === 0 ? undefined : (sweepAt ?? now + contactMs(view));
    if (sweepAt === undefined || now < sweepAt) return { actions: [], wakeAt: sweepAt };
    sweepAt = now + contactMs(view);
    const settledAt = now - contactMs(view);
    const justBack = view.nodes().filter((node) => isReady(node) && (node.status?.since ?? 0) > settledAt);
    const behind = [...lostNodes(view), ...justBack];
    const isForgotten = ({ releasedAt, addresses }: AddressRelease): boolean =>
      releasedAt <= settledAt && !behind.some((node) => addresses.some((each) => mayKnow(node, each)));
    const removals = releases
      .list()
      .filter(isForgotten)
      .map(({ id }) => ADDRESS_RELEASES.remove(id));
    return { actions: inBatches(removals).flatMap(writeIfAny), wakeAt: sweepAt };
  };
}
