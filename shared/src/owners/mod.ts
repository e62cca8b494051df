export { type OwnedKind, type Owner, Owners, ownershipId } from "./owners.ts";
export {
  driverDigest,
  GATEWAY_BRIDGE,
  hasDriver,
  isInOtherDomain,
  onlyReads,
  REHEARSAL_BRIDGE,
} from "./resources.ts";
export { matchesStack, type OwnersView, StackNames } from "./stack-names.ts";
export { otherUsers, removableVolumes, staysAsKeptCopy, withStoredDeclarations } from "./stack-volumes.ts";
export { expandedUsesOf, ownersOf, type Use, usesOf, volumeOwnerOn } from "./uses.ts";
