// Converts the files of a node's membership when it starts. The node saves the result.

import { type Migrate, type Migration, migrateBy } from "@creel/shared/migrations/migration";
import { hostOf, type NodeAddresses } from "./addresses.ts";
import { interfaceAddresses, machineId, ownAddress } from "./own-addresses.ts";

export interface MembershipRecords {
  /** `addresses` in state.json. */
  addresses: NodeAddresses;
}

/** Oldest first. */
const MIGRATIONS: readonly Migration<MembershipRecords>[] = [
  { until: "0.3.0", name: "held addresses", record: "addresses", convert: withHeldAddresses },
];

export const migrateMembership: Migrate<MembershipRecords> = migrateBy(MIGRATIONS);

/**
 * Fills in `held` while the machine still has the addresses. Whether the user chose an address was not recorded. One of several on
 * an interface is assumed to be a choice, so the node follows changes only of an address that is alone on its interface.
 */
export function withHeldAddresses(addresses: NodeAddresses, all = interfaceAddresses()): NodeAddresses {
  const { listen, advertise, dataPath, own = dataPath } = addresses;
  if (addresses.held || !all.some(({ address }) => address === own)) return addresses;
  const held = [...new Set([hostOf(listen), hostOf(advertise), own])]
    .flatMap((address) => ownAddress(address, true, all))
    .map((each) => ({ ...each, follows: each.siblings.length === 0 }));
  return { ...addresses, held, machine: machineId() };
}
