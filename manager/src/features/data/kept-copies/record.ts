// Records the volumes that stop being live while their service or stack goes on. discover.ts has what operations leave.
import type { Millis } from "@creel/shared";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import type { ObjectWrite } from "@creel/shared/gen/cluster/v1/control.ts";
import type { Service, VolumeCopy } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { KeptCopy } from "@creel/shared/gen/cluster/v1/standby.ts";
import { ABSENT, type WithMeta, writeIfAny } from "@creel/shared/kind";
import { OPERATIONS } from "@creel/shared/kinds/backups";
import { KEPT_COPIES } from "@creel/shared/kinds/standby";
import type { Loop } from "../../../orchestration/loops/loop.ts";
import {
  createdOn,
  forgottenVolumesOn,
  hasLastingUser,
  isStoredByDriver,
  keptPlace,
  leavesKeptCopies,
  nodesWithLaterVolume,
  replacementOf,
  stateOf,
} from "../../../state/locations/mod.ts";
import { hasChangesOf, hasLeft, isReady, type StoreView } from "../../../state/store/mod.ts";
import { allInstances } from "../../volume-inventory/instances.ts";
import { isInUse } from "./discover.ts";

/** Records dropped, later and forgotten volumes, and forgets those that are live again. It asks no node, so nothing delays it. */
export const keptCopyRecords: Loop = (view, changed, { now }) => {
  const { full, cluster, nodes, services, volumes } = changed;
  const hasChanged = full || cluster || nodes.size + services.size + volumes.size > 0;
  if (!hasChanged && !hasChangesOf(changed, KEPT_COPIES, OPERATIONS)) return { actions: [] };
  const records = view.of(KEPT_COPIES);
  const moved = records.list().flatMap((copy) => onRejoinedMachine(view, copy));
  const found = formerVolumes(view, now).filter(
    ({ id }) => !records.get(id) && !moved.some((write) => write.id === id),
  );
  // the controller forgets the others, since a copy that a restore has renamed inherits their expiry
  const own = records.list().filter(({ reason }) => ["dropped", "later", "forgotten"].includes(reason));
  const live = own.filter((copy) => isInUse(view, copy) && !replacementOf(view, copy.name));
  return {
    actions: writeIfAny([
      ...found.map((copy) => KEPT_COPIES.put(copy, ABSENT)),
      ...live.map(({ id, meta }) => KEPT_COPIES.remove(id, meta.version)),
      ...moved,
    ]),
  };
};

/**
 * Moves the record of a volume to the node that its machine has become by joining again. The volume is measured anew before it
 * can expire, because it may have been used meanwhile, and machines from one disk image have the same engine id.
 */
function onRejoinedMachine(view: StoreView, copy: WithMeta<KeptCopy>): ObjectWrite[] {
  const { nodeId, engineId, name, reason, time, originals } = copy;
  const before = view.node(nodeId);
  if (!engineId || (before && !hasLeft(before))) return [];
  const node = view
    .nodes()
    .find(
      (each) =>
        isReady(each) && each.description?.engineId === engineId && createdOn(each, name) !== undefined,
    );
  if (!node) return [];
  const moved = { ...keptPlace(node.id, name, { reason, time, engineId }), originals };
  const isKnown = view.of(KEPT_COPIES).get(moved.id) !== undefined;
  return [KEPT_COPIES.remove(copy.id, copy.meta.version), ...(isKnown ? [] : [KEPT_COPIES.put(moved)])];
}

/** The volumes that are kept copies by the records and the nodes' reports alone. */
export function formerVolumes(view: StoreView, now: Millis): KeptCopy[] {
  const known = droppedAndLaterVolumes(view, now);
  const forgotten = view
    .nodes()
    .filter(isReady)
    .flatMap((node) =>
      forgottenVolumesOn(view, node).map((name) =>
        keptPlace(node.id, name, { reason: "forgotten", time: now }),
      ),
    );
  return [
    ...known,
    ...forgotten.filter((copy) => !isInUse(view, copy) && !known.some(({ id }) => id === copy.id)),
  ];
}

/** The volumes that their services have dropped, and those that are later than a live one. */
function droppedAndLaterVolumes(view: StoreView, now: Millis): KeptCopy[] {
  return allInstances(view).flatMap(({ name, nodeId, copy, services }) => {
    if (!copy || replacementOf(view, name)) return [];
    if (services.length === 0)
      return hasLastingUser(view, copy) && isOnDisk(view, name, copy)
        ? keptPlace(nodeId, name, { reason: "dropped", time: now })
        : [];
    if (!services.some((each) => leavesKeptCopies(view, each))) return [];
    return nodesWithLaterVolume(view, name, copy)
      .filter(({ id }) => !isStoredByDriver(view, name, id))
      .map(({ id }) => keptPlace(id, name, { reason: "later", time: now }));
  });
}

/** Keeps the volumes that only this service uses. For a deployment that removes it: its stack goes on. */
export function keepVolumesOf(view: StoreView, service: Service, time: Millis): Action[] {
  if (!leavesKeptCopies(view, service)) return [];
  const own = allInstances(view).filter(
    ({ name, copy, services }) =>
      copy && services.length === 1 && services[0]?.id === service.id && isOnDisk(view, name, copy),
  );
  return writeIfAny(
    own.map(({ nodeId, name }) => KEPT_COPIES.put(keptPlace(nodeId, name, { reason: "dropped", time }))),
  );
}

/** Keeps the instances of a volume that another one replaces. */
export function keepReplaced(view: StoreView, name: string, copies: VolumeCopy[], time: Millis): Action[] {
  const mayReturn = ({ nodeId, engineId }: VolumeCopy): boolean => engineId !== "" && !view.node(nodeId);
  const left = copies.filter(
    (copy) => (isOnDisk(view, name, copy) || mayReturn(copy)) && !isOnlyDisposable(view, copy),
  );
  return writeIfAny(
    left.map(({ nodeId, engineId }) =>
      KEPT_COPIES.put(keptPlace(nodeId, name, { reason: "left", time, engineId: engineId || undefined })),
    ),
  );
}

function isOnlyDisposable(view: StoreView, copy: VolumeCopy): boolean {
  return Object.values(copy.users).some((id) => view.service(id)) && !hasLastingUser(view, copy);
}

/** Whether the node last reported the volume, with its files in the data root. */
function isOnDisk(view: StoreView, name: string, copy: VolumeCopy): boolean {
  const node = view.node(copy.nodeId);
  return (
    node !== undefined &&
    createdOn(node, name) !== undefined &&
    stateOf(view, name, copy) === "present" &&
    !isStoredByDriver(view, name, node.id)
  );
}
