export { mayReleaseData } from "./changes.ts";
export {
  createdOn,
  existsOnAnyNode,
  hasUnreportedVolumes,
  isNeeded,
  isStoredByDriver,
  newCopy,
  stateOf,
} from "./copies.ts";
export { nodePathsOf, usersOfPath } from "./directories.ts";
export { isExternal } from "./external-volumes.ts";
export { forgottenMoveAdvice, forgottenVolumesOn, nodesWithLaterVolume } from "./forgotten-moves.ts";
export {
  asksForChoice,
  hasLastingUser,
  isAccepted,
  keptCopiesOf,
  keptCopyId,
  keptPlace,
  keptStandby,
  leavesKeptCopies,
} from "./kept-copies.ts";
export { failsOver, restoreOffer, seriesOf } from "./last-backup.ts";
export { isFenced, leasesOn } from "./leases.ts";
export { Locations } from "./locations.ts";
export { dataVolumes, isOnEachNode, serviceNameOf, userName } from "./names.ts";
export {
  asFinishedOperation,
  involvesVolume,
  isActive,
  leavesOriginals,
  locksVolumes,
  notStartedText,
  operationsIn,
  replacedCopies,
  replacementOf,
  replacementText,
  replacesData,
  wasRestoredSince,
} from "./operations.ts";
export { forgetCopies, forgetDispensableVolumesOn, putVolume } from "./records.ts";
export { isCopyOf, standbyOf } from "./standby-copies.ts";
