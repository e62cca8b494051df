// Queries on the places (the data root and mounted data) whose disk conditions nodes report. See shared/src/data/places.ts.

import type { FullDisk, Node, Place, Service, TaskSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { accessOf, allows, DATA_ROOT, placeNameOf, placeOn, placesOn } from "@creel/shared/places";
import { policyOf } from "@creel/shared/policy";
import { isFolder } from "@creel/shared/volume-mounts";
import { isLive, type StoreView } from "../store/mod.ts";

/** The node's places that the spec mounts, but cannot use now. */
export function blockingPlaces(node: Node, spec: TaskSpec): Place[] {
  if (placesOn(node).length === 0) return [];
  return spec.container.mounts.flatMap((mount) => {
    const place = placeOn(node, placeNameOf(mount));
    return place && !allows(place, accessOf(mount)) ? place : [];
  });
}

/** Whether the place is known to be absent or unreadable. */
export function isUnreadable(node: Node | undefined, name: string): boolean {
  const place = placeOn(node, name);
  return place !== undefined && !allows(place, "read");
}

/** The place whose disk has this data, if that disk is read-only or has I/O errors. */
export function failedDiskOf(node: Node | undefined, name: string): Place | undefined {
  const place = placeOn(node, name) ?? (isFolder(name) ? undefined : placeOn(node, DATA_ROOT));
  return place?.condition === "read-only" || place?.condition === "failed" ? place : undefined;
}

/** The place whose condition prevents restoring this data on the node. */
export function placeBlockingRestore(node: Node | undefined, name: string): Place | undefined {
  return [placeOn(node, DATA_ROOT), placeOn(node, name)].find((place) => place && !allows(place, "restore"));
}

export function servicesWriting(view: StoreView, name: string): Service[] {
  return view
    .services()
    .filter(({ spec }) => policyOf(spec).data.written.some((mount) => placeNameOf(mount) === name));
}

/** The node's failed and full disks: the data root, and those needed by its tasks or by unscheduled tasks. */
export function diskProblems(view: StoreView, node: Node): { failed: Place[]; full: FullDisk[] } {
  const root = placeOn(node, DATA_ROOT);
  const failed = new Set(root && [root]);
  const full = new Map([[DATA_ROOT, node.description?.fullDisk]]);
  for (const { id, spec } of placesOn(node).length > 0 ? view.services() : []) {
    const { isCache, written } = policyOf(spec).data;
    if (!spec.task.container?.mounts.length) continue;
    if (!view.recordsOfService(id).some((task) => isLive(task) && [node.id, ""].includes(task.nodeId)))
      continue;
    for (const place of isCache ? [] : blockingPlaces(node, spec.task)) failed.add(place);
    for (const place of written.flatMap((mount) => placeOn(node, placeNameOf(mount)) ?? []))
      full.set(place.mountPoint, place.full);
  }
  return { failed: [...failed], full: [...full.values()].filter((each) => each !== undefined) };
}
