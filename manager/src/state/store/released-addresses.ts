import type { Millis } from "@creel/shared";
import { RELEASED_ADDRESSES, storedLevel } from "@creel/shared/features";
import { AddressRelease } from "@creel/shared/gen/cluster/v1/addresses.ts";
import type { VirtualIp } from "@creel/shared/gen/cluster/v1/objects.ts";
import { defineKind } from "@creel/shared/kind";
import { writeObjects } from "./apply-kinds.ts";
import { isFinished } from "./task-state.ts";
import type { Transaction } from "./transaction.ts";

/** The only kind that the store writes itself. So its encoding is a part of the log's format. */
export const ADDRESS_RELEASES = defineKind("address-release", AddressRelease);

/**
 * Records the addresses that an entry has released. A loop would miss those that are released just before its leader fails,
 * since removed tasks and services leave no other trace.
 */
export function recordReleasedAddresses(tx: Transaction): void {
  if (storedLevel(tx.tables.cluster) < RELEASED_ADDRESSES.level) return;
  const releases = new Map<string, AddressRelease>();
  const release = (serviceId: string, { networkId, address }: VirtualIp, usedSince: Millis): void => {
    const id = `${tx.index} ${networkId} ${serviceId}`;
    const create = () => AddressRelease.fromPartial({ id, networkId, serviceId, releasedAt: tx.time });
    releases.getOrInsertComputed(id, create).addresses.push({ address, usedSince, isReused: false });
  };
  for (const { before, after } of tx.changes.tasks.values()) {
    if (!before || before.nodeId === "" || isFinished(before) || (after && !isFinished(after))) continue;
    for (const attachment of before.attachments()) release(before.serviceId, attachment, before.createdAt);
  }
  for (const { before, after } of tx.changes.services.values()) {
    if (!before) continue;
    const isKept = ({ networkId, address }: VirtualIp): boolean =>
      after?.virtualIps.some((vip) => vip.networkId === networkId && vip.address === address) ?? false;
    for (const vip of before.virtualIps)
      if (!isKept(vip)) release(before.id, vip, before.meta?.createdAt ?? 0);
  }
  writeObjects(tx, { writes: [...releases.values()].map((each) => ADDRESS_RELEASES.put(each)) });
}
