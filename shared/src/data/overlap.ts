// The rule by which environments are isolated. The managers apply it to what is deployed. The client applies it to what only
// it can see as well: the files of environments that are not deployed, and the directories that it uploads.

import { isWithin } from "./data-files.ts";

interface ResourceUse {
  kind: string;
  name: string;
  /** Distinguishes resources with the same name: a device's server, or a host's route paths. */
  detail?: string;
  readOnly?: boolean;
}

/** Whether two uses reach the same resource. Paths do if one contains the other, unless both are only read. */
export function overlaps(a: ResourceUse, b: ResourceUse): boolean {
  if (a.kind !== b.kind) return false;
  if (a.kind !== "path") return a.name === b.name && a.detail === b.detail;
  return !(a.readOnly && b.readOnly) && (isWithin(a.name, b.name) || isWithin(b.name, a.name));
}
