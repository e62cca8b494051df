import { nodesWithout, VOLUME_RECORDS } from "@creel/shared/features";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import type { VolumeCopy } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { StoreView } from "../store/mod.ts";

/** Whether all managers store records of volumes. Until then, {@link Locations} has only the tasks to go by. */
export function canRecordVolumes(view: StoreView): boolean {
  return nodesWithout(VOLUME_RECORDS, view.nodes()).length === 0;
}

/** The action that records where a volume's data is. */
export function putVolume(name: string, copies: VolumeCopy[], ifVersion = 0): Action {
  return {
    kind: { $case: "putVolume", value: { volume: { id: name, meta: undefined, copies }, ifVersion } },
  };
}

/** The actions that give up the data on a node. */
export function forgetVolumesOn(nodeId: string, view: StoreView): Action[] {
  if (!canRecordVolumes(view)) return [];
  return view.volumes().flatMap(({ id, copies }) => {
    const others = copies.filter((copy) => copy.nodeId !== nodeId);
    return others.length < copies.length ? [putVolume(id, others)] : [];
  });
}
