// Which nodes have the data of host directories. scheduler/directories.ts has the table.

import { isWithin } from "@creel/shared/data-files";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import type { Node, Service, TaskSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { StackPath } from "@creel/shared/gen/cluster/v1/stack_records.ts";
import type { FolderHome } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { write } from "@creel/shared/kind";
import { BACKUP_RECORDS } from "@creel/shared/kinds/backups";
import { isNodeData, STACK_RECORDS } from "@creel/shared/kinds/stack-record";
import { hostnameOf } from "@creel/shared/node-name";
import { placeOn } from "@creel/shared/places";
import { policyOf } from "@creel/shared/policy";
import { factsIn } from "@creel/shared/service-facts";
import { hostPathOf, isFolder } from "@creel/shared/volume-mounts";
import {
  isLive,
  isPerNode,
  isReady,
  occupiesNode,
  type StoreView,
  stackOf,
  type TaskRecord,
} from "../store/mod.ts";
import { dataVolumes, userName } from "./names.ts";

/** The data on nodes that a task of the service mounts, or a part of which it mounts. A task on each node has that node's. */
export function nodePathsOf(
  view: StoreView,
  service: Service,
  spec: TaskSpec | undefined = service.spec?.task,
): StackPath[] {
  const binds = spec?.container?.mounts.filter(({ type }) => type === "bind") ?? [];
  if (binds.length === 0 || isPerNode(service)) return [];
  return (view.of(STACK_RECORDS).get(stackOf(service) ?? "")?.paths ?? []).filter(
    (path) => isNodeData(path) && binds.some(({ source }) => isWithin(path.nodePath, source)),
  );
}

/** The node of each user of a stack's path: those that are recorded, and those of the live tasks that `counts`. */
export function usersOfPath(
  view: StoreView,
  stack: string,
  path: StackPath,
  counts: (task: TaskRecord) => boolean = () => true,
): Record<string, string> {
  const live = view
    .services()
    .filter((service) => stackOf(service) === stack && !policyOf(service.spec).data.isCache)
    .flatMap((service) =>
      view
        .recordsOfService(service.id)
        .filter((task) => isLive(task) && occupiesNode(task) && counts(task))
        .filter((task) => nodePathsOf(view, service, task.spec).some((each) => each.path === path.path))
        .map((task) => [pathUser(service, task), task.nodeId]),
    );
  return { ...Object.fromEntries(live), ...path.users };
}

/** The name under which a path remembers a task. All one-off tasks have the same. */
export function pathUser(service: Service, task: TaskRecord): string {
  return factsIn(service.spec.labels).runOf === undefined ? userName(service, task) : "creel.run";
}

/** The actions that tie the users of a node's folder to another node, which has got its data. */
export function retieNodePath(view: StoreView, nodePath: string, from: string, to: string): Action[] {
  const moved = (id: string) => (id === from ? to : id);
  const concerns = (path: StackPath) =>
    from !== to &&
    isNodeData(path) &&
    isWithin(path.nodePath, nodePath) &&
    [...path.nodeIds, ...Object.values(path.users)].includes(from);
  const retied = (path: StackPath): StackPath => ({
    ...path,
    nodeIds: [...new Set(path.nodeIds.map(moved))],
    users: Object.fromEntries(Object.entries(path.users).map(([user, id]) => [user, moved(id)])),
  });
  return view
    .of(STACK_RECORDS)
    .list()
    .filter(({ paths }) => paths.some(concerns))
    .map((record) => ({
      ...record,
      paths: record.paths.map((path) => (concerns(path) ? retied(path) : path)),
    }))
    .map((record) => write([STACK_RECORDS.put(record, record.meta?.version)]));
}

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

/** The node on whose data disk the service last wrote to the directory, or the one where that data has since been restored. */
export function lastWrittenOn(view: StoreView, serviceId: string, path: string): Node | undefined {
  const writtenAt = (node: Node): number => placeOn(node, path)?.writers[serviceId] ?? 0;
  const [last] = view
    .nodes()
    .filter(writtenAt)
    .sort((a, b) => writtenAt(b) - writtenAt(a));
  if (!last) return undefined;
  // A restore replaces the old node's backup record, while a stay on another node only adds one.
  const records = view
    .of(BACKUP_RECORDS)
    .list()
    .filter(({ id }) => id.startsWith(`${path}@`));
  if (records.some(({ home }) => home?.nodeId === last.id)) return last;
  const restored = records.find(({ meta }) => meta.createdAt > writtenAt(last))?.home;
  return restored ? findHome(view, restored).node : last;
}
