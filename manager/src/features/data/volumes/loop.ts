import { isDeepStrictEqual } from "node:util";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Loop } from "../../../orchestration/loops/loop.ts";
import { dataVolumes, Locations, putVolume } from "../../../state/locations/mod.ts";
import type { ChangeSet, StoreView } from "../../../state/store/mod.ts";

/** Persists each volume's location, so that it is still known after its tasks or nodes are gone. */
export const volumeRecords: Loop = (view, changed) => {
  const names = changedVolumes(view, changed);
  const actions: Action[] = [];
  for (const name of names) {
    const record = view.volume(name);
    const copies = Locations.of(view).copiesOf(name);
    if (!isDeepStrictEqual(copies, record?.copies ?? []))
      actions.push(putVolume(name, copies, record?.meta?.version));
  }
  return { actions };
};

function changedVolumes(view: StoreView, changed: ChangeSet): Set<string> {
  const hasMounts = (service: Service | undefined) =>
    [service?.spec, service?.previousSpec].some((spec) => spec?.task?.container?.mounts.length);
  const ofServices = changed.services
    .values()
    .some(({ before, after }) => hasMounts(before) || hasMounts(after));
  if (changed.full || changed.nodes.size > 0 || ofServices) return Locations.of(view).names();
  const names = new Set(changed.volumes.keys());
  for (const { before, after } of changed.tasks.values())
    for (const name of dataVolumes(view, after ?? before)) names.add(name);
  return names;
}
