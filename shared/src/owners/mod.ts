export { type OwnedKind, type Owner, Owners, ownershipId } from "./owners.ts";
export { GATEWAY_BRIDGE, hasDriver, isInOtherDomain } from "./resources.ts";
export { matchesStack, type OwnersView, StackNames } from "./stack-names.ts";
