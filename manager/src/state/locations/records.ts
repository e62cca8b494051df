import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import type { VolumeCopy } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { StoreView } from "../store/mod.ts";

/** The action that records where a volume's data is. */
export function putVolume(name: string, copies: VolumeCopy[], ifVersion = 0): Action {
  return {
    kind: { $case: "putVolume", value: { volume: { id: name, meta: undefined, copies }, ifVersion } },
  };
}

/** The actions that drop the records of all volume copies on a node. */
export function forgetVolumesOn(nodeId: string, view: StoreView): Action[] {
  return view.volumes().flatMap(({ id, copies }) => {
    const others = copies.filter((copy) => copy.nodeId !== nodeId);
    return others.length < copies.length ? [putVolume(id, others)] : [];
  });
}
