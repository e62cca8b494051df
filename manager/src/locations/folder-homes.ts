// Where the data of folders is that have been backed up.

import { isWithin } from "@creel/shared/data-files";
import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { FolderHome } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { hostnameOf } from "@creel/shared/node-name";
import { hostPathOf, isFolder } from "@creel/shared/volume-mounts";
import { isReady, type StoreView, type TaskRecord } from "../store/mod.ts";
import { dataVolumes } from "./names.ts";

/** Whether the task mounts the data volume or host directory with this name. */
export function mountsData(view: StoreView, task: TaskRecord, name: string): boolean {
  return isFolder(name) ? mountsFolder(task, name) : dataVolumes(view, task).includes(name);
}

/** Whether the task mounts the folder or a part of it. */
export function mountsFolder({ spec }: TaskRecord, path: string): boolean {
  const mounts = spec.container?.mounts ?? [];
  return mounts.some((mount) => isWithin(path, hostPathOf(mount) ?? ""));
}

/** The node that a folder's home is now, and whether it has the disk on which the folder was. */
export function findHome(view: StoreView, home: FolderHome): { node: Node | undefined; hasDisk: boolean } {
  const hasDisk = (each: Node | undefined) => each?.description?.engineId === home.engineId;
  const before = view.node(home.nodeId);
  // a machine that has left and joined again is another node
  const successor = () =>
    view.nodes().find((each) => isReady(each) && hasDisk(each) && hostnameOf(each) === home.hostname);
  const node = isReady(before) ? before : (successor() ?? before);
  return { node, hasDisk: node !== undefined && (hasDisk(node) || home.engineId === "") };
}
