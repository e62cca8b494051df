// When a kept copy is removed without a command, and when a command may remove it.
//
// | reason            | the copy                                             | is removed automatically                          |
// |-------------------|------------------------------------------------------|---------------------------------------------------|
// | left, replaced    | stayed on a former node, or a restore replaced it    | after 30 days, if the live data descends from it  |
// | dropped           | is a volume that its service or stack has dropped    | never                                             |
// | later             | has a live volume's name, and was created after it   | never                                             |
// | forgotten         | was used by a task, but the managers have no record  | never                                             |
// | shrunk            | is the standby copy from before a large shrink       | if a later and a larger one have the same reason  |
// | emptied           | is that from before a task started on an empty place | likewise                                          |
// | unrelated         | is the standby copy of data that was swapped by hand | likewise                                          |
// | newer, abandoned  | is a standby copy with writes that the data may lack | never                                             |
//
// A shrunk or emptied copy becomes a newer one when older data is restored: see standby/steps.ts.
import { type Millis, maxOf } from "@creel/shared";
import type { KeptCopy } from "@creel/shared/gen/cluster/v1/standby.ts";
import type { WithMeta } from "@creel/shared/kind";
import { BACKUP_RECORDS } from "@creel/shared/kinds/backups";
import { UNDO_MS } from "@creel/shared/volume-mounts";
import { asksForChoice, keptCopiesOf, replacementOf } from "../../../state/locations/mod.ts";
import type { StoreView } from "../../../state/store/mod.ts";
import { nodeName } from "../../../state/task-texts.ts";
import { instancesNamed } from "../../volume-inventory/instances.ts";
import { formatVolumeName, isLost } from "../../volume-inventory/volume-instance.ts";
import { rewindOf } from "../backups/lineage/rewinds.ts";

/** When the copy expires, provided that the live data then still descends from it. */
export function expiryOf({ ancestor, meta }: WithMeta<KeptCopy>): Millis | undefined {
  return ancestor && meta.createdAt + UNDO_MS;
}

/** Whether the original has lost most of its data since the copy was kept, which may therefore be the last good one. */
export function hasShrunkSince(view: StoreView, { originals, time }: KeptCopy): boolean {
  return originals.some(
    (name) =>
      keptCopiesOf(view, name).some((other) => other.shrink && other.meta.createdAt >= time) ||
      view.of(BACKUP_RECORDS).get(name)?.shrink !== undefined,
  );
}

/** Bounds the space of data that shrinks or is swapped routinely: only the largest and the latest such copy stay. */
export function isSurplus(view: StoreView, copy: KeptCopy): boolean {
  const { reason, originals, standby } = copy;
  if (!["shrunk", "emptied", "unrelated"].includes(reason)) return false;
  const alike = keptCopiesOf(view, originals[0] ?? "").filter(
    (each) =>
      each.reason === reason &&
      each.originals.join() === originals.join() &&
      each.shrink?.name === copy.shrink?.name &&
      each.standby?.sourceNodeId === standby?.sourceNodeId,
  );
  const sizeOf = ({ shrink, bytes }: KeptCopy): number => shrink?.bytes ?? bytes;
  if (alike.some((each) => sizeOf(each) < 0)) return false;
  const largest = alike.findLast((each) => sizeOf(each) === maxOf(alike.map(sizeOf), 0));
  return alike[0]?.id !== copy.id && largest?.id !== copy.id;
}

/** Why the copy may be the last or newest one of its data; undefined if it is not. */
export function whyNeeded(view: StoreView, copy: KeptCopy): string | undefined {
  for (const name of copy.originals) {
    const what = formatVolumeName(name);
    if (replacementOf(view, name)) return `${what} is being restored or moved`;
    for (const instance of instancesNamed(view, name).filter(({ services }) => services.length > 0)) {
      if (isLost(view, instance)) return `${what} is unavailable on ${instance.hostname}`;
      if (rewindOf(view, instance)) return `${what} has returned to older data`;
      if (copy.reason === "later" && asksForChoice(copy))
        return `${what} may have moved to ${nodeName(view, copy.nodeId)}`;
    }
  }
  return undefined;
}
