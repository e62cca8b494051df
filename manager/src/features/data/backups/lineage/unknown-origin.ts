// Data that is unrelated to its latest backup, as after the loss of its mark. It may be older, so its backups are all kept.
import type { Risk } from "@creel/shared/api/status";
import type { ObjectWrite } from "@creel/shared/gen/cluster/v1/control.ts";
import { type Lineage, Rewind } from "@creel/shared/gen/cluster/v1/lineage.ts";
import { ABSENT } from "@creel/shared/kind";
import { BACKUP_RECORDS, REWINDS } from "@creel/shared/kinds/backups";
import { relationTo } from "@creel/shared/lineage";
import { serviceSubject } from "../../../../diagnostics/causes/problem.ts";
import { wasRestoredSince } from "../../../../state/locations/mod.ts";
import type { StoreView } from "../../../../state/store/mod.ts";
import { allInstances } from "../../../volume-inventory/instances.ts";
import { formatToSecond } from "../../../volume-inventory/times.ts";
import { formatVolumeName, type VolumeInstance } from "../../../volume-inventory/volume-instance.ts";

/** It is stored as a possible rewind of the series, so that it follows a move. */
export const unknownOriginId = ({ series }: VolumeInstance): string => `unrelated ${series}`;

/** Records that the data is unrelated to its latest backup, or ends that once the operator has chosen the data. */
export function unknownOriginWrites(
  view: StoreView,
  instance: VolumeInstance,
  lineage: Lineage,
): ObjectWrite[] {
  const { name, nodeId, hostname, series, createdAt, included } = instance;
  const id = unknownOriginId(instance);
  const stored = view.of(REWINDS).get(id);
  if (stored) return lineage.chosenAt >= stored.newerTime ? [REWINDS.remove(id)] : [];
  const last = view.of(BACKUP_RECORDS).get(series)?.last;
  if (!included || !last?.generation) return [];
  const newerTime = last.generation.time;
  // Unmarked data gets a mark before its next backup, unless its disk cannot store one.
  if (lineage.origin === 0 || relationTo(lineage, last.generation) !== "unrelated") return [];
  const isOtherPlace = last.hostname !== hostname || createdAt * 1000 > newerTime;
  if (isOtherPlace || lineage.chosenAt >= newerTime) return [];
  return [REWINDS.put(Rewind.fromPartial({ id, name, nodeId, newerTime, source: "backup" }), ABSENT)];
}

/** The instances that have such a record, unless a restore has settled it. */
export function instancesOfUnknownOrigin(view: StoreView): { instance: VolumeInstance; rewind: Rewind }[] {
  return (view.of(REWINDS).size > 0 ? allInstances(view) : []).flatMap((instance) => {
    const rewind = view.list(REWINDS).find(({ id }) => id === unknownOriginId(instance));
    return rewind && !wasRestoredSince(view, instance.name, rewind.meta.createdAt)
      ? { instance, rewind }
      : [];
  });
}

export function unknownOriginRisks(view: StoreView): Risk[] {
  return instancesOfUnknownOrigin(view).flatMap(({ instance, rewind }): Risk | [] => {
    const { name, hostname, services } = instance;
    if (!services[0]) return [];
    return {
      Kind: "unknown-data",
      Subject: serviceSubject(services[0]),
      Summary: `${formatVolumeName(name)} on ${hostname} may not be the data that was backed up at ${formatToSecond(rewind.newerTime)}; all its backups are kept`,
      Advice: `restore a backup from that time, or go on with this data: creel volume adopt ${name} ${hostname}`,
    };
  });
}
