export { createdOn, hasUnreportedVolumes, isNeeded, newCopy, stateOf } from "./copies.ts";
export { Locations } from "./locations.ts";
export { dataMounts, dataVolumes, isOnEachNode, isTemplate, userName } from "./names.ts";
export { canRecordVolumes, putVolume } from "./records.ts";
