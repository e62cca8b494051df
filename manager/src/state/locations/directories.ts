// Tracks which nodes have the data of host directories. The placement rules are in scheduler/directories.ts.

import { isWithin } from "@creel/shared/data-files";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import type { Node, Service, TaskSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { StackPath } from "@creel/shared/gen/cluster/v1/stack_records.ts";
import type { FolderHome } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { write } from "@creel/shared/kind";
import { BACKUP_CONFIG_ID, BACKUP_RECORDS, RECOVERIES } from "@creel/shared/kinds/backups";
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
import { standbyOf } from "./standby-copies.ts";

/**
 * The stack's node-local data paths that the service mounts, wholly or in part. Empty for global services, which use each
 * node's own.
 */
export function nodePathsOf(
  view: StoreView,
  service: Service,
  spec: TaskSpec | undefined = service.spec?.task,
): StackPath[] {
  const mounted = spec?.container?.mounts.flatMap((mount) => hostPathOf(mount) ?? []) ?? [];
  if (mounted.length === 0 || isPerNode(service)) return [];
  return (view.of(STACK_RECORDS).get(stackOf(service) ?? "")?.paths ?? []).filter(
    (path) => isNodeData(path) && mounted.some((each) => isWithin(path.nodePath, each)),
  );
}

/** The node of each user of a stack's path: the recorded users, plus the live tasks that pass `filter`. */
export function usersOfPath(
  view: StoreView,
  stack: string,
  path: StackPath,
  filter: (task: TaskRecord) => boolean = () => true,
): Record<string, string> {
  const live = view
    .services()
    .filter((service) => stackOf(service) === stack && !policyOf(service.spec).data.isCache)
    .flatMap((service) =>
      view
        .recordsOfService(service.id)
        .filter((task) => isLive(task) && occupiesNode(task) && filter(task))
        .filter((task) => nodePathsOf(view, service, task.spec).some((each) => each.path === path.path))
        .map((task) => [pathUser(service, task), task.nodeId]),
    );
  return { ...Object.fromEntries(live), ...path.users };
}

/** The key under which a path records a task. All one-off tasks share one key. */
export function pathUser(service: Service, task: TaskRecord): string {
  return factsIn(service.spec.labels).runOf === undefined ? userName(service, task) : "creel.run";
}

/** The actions that reassign a host directory's users after its data has moved to another node. */
export function reassignNodePath(view: StoreView, nodePath: string, from: string, to: string): Action[] {
  const moved = (id: string) => (id === from ? to : id);
  const isAffected = (path: StackPath) =>
    from !== to &&
    isNodeData(path) &&
    isWithin(path.nodePath, nodePath) &&
    [...path.nodeIds, ...Object.values(path.users)].includes(from);
  const reassigned = (path: StackPath): StackPath => ({
    ...path,
    nodeIds: [...new Set(path.nodeIds.map(moved))],
    users: Object.fromEntries(Object.entries(path.users).map(([user, id]) => [user, moved(id)])),
  });
  return view
    .list(STACK_RECORDS)
    .filter(({ paths }) => paths.some(isAffected))
    .map((record) => ({
      ...record,
      paths: record.paths.map((path) => (isAffected(path) ? reassigned(path) : path)),
    }))
    .map((record) => write([STACK_RECORDS.put(record, record.meta?.version)]));
}

/** Whether the task mounts the data volume or host directory with this name. */
export function mountsData(view: StoreView, task: TaskRecord, name: string): boolean {
  return isFolder(name) ? mountsFolder(task, name) : dataVolumes(view, task).includes(name);
}

/** Whether the task mounts the host directory or a part of it. */
export function mountsFolder({ spec }: TaskRecord, path: string): boolean {
  const mounts = spec.container?.mounts ?? [];
  return mounts.some((mount) => isWithin(path, hostPathOf(mount) ?? ""));
}

/** Finds the node that now hosts a directory, and whether it still has the original disk. */
export function findHome(view: StoreView, home: FolderHome): { node: Node | undefined; hasDisk: boolean } {
  const hasDisk = (each: Node | undefined) => each?.description?.engineId === home.engineId;
  const before = view.node(home.nodeId);
  // a machine that left and rejoined has a new node id
  const successor = () =>
    view.nodes().find((each) => isReady(each) && hasDisk(each) && hostnameOf(each) === home.hostname);
  const node = isReady(before) ? before : (successor() ?? before);
  return { node, hasDisk: node !== undefined && (hasDisk(node) || home.engineId === "") };
}

/**
 * The node where the service last wrote to the directory, or the one where that data has since been restored. It is known only
 * for a data disk, or from a standby copy.
 */
export function lastWrittenOn(view: StoreView, serviceId: string, path: string): Node | undefined {
  const copiedAt = ({ id }: Node): number | undefined => {
    const copy = standbyOf(view, { name: path, nodeId: id, createdAt: 0 });
    return copy && view.recordsOfService(serviceId).some(({ nodeId }) => nodeId === id)
      ? copy.time
      : undefined;
  };
  const writtenAt = (node: Node): number => placeOn(node, path)?.writers[serviceId] ?? copiedAt(node) ?? 0;
  const [last] = view
    .nodes()
    .filter(writtenAt)
    .sort((a, b) => writtenAt(b) - writtenAt(a));
  if (!last) return undefined;
  // A restore replaces the old node's backup record, whereas running on another node only adds a record.
  const records = view.list(BACKUP_RECORDS).filter(({ id }) => id.startsWith(`${path}@`));
  if (records.some(({ home }) => home?.nodeId === last.id)) return last;
  const restored = records.find(({ meta }) => meta.createdAt > writtenAt(last))?.home;
  return restored ? findHome(view, restored).node : last;
}

/** A host directory that was restored on another node, or whose cluster was restored. */
interface RestoredDirectory {
  path: string;
  /** The ready nodes that have its data. */
  nodeIds: string[];
  /** The nodes that are recorded as its home, whether or not they have the data. */
  hostnames: string[];
}

/** The restored directories among those that the task mounts. */
export function restoredDirectories(view: StoreView, task: TaskRecord): RestoredDirectory[] {
  const writer = view.of(RECOVERIES).get(BACKUP_CONFIG_ID)?.writer;
  const homes = view
    .list(BACKUP_RECORDS)
    .flatMap(({ home, last }) =>
      home && last && mountsFolder(task, last.volume) ? { home, last, ...findHome(view, home) } : [],
    );
  return [...Map.groupBy(homes, ({ last }) => last.volume)].flatMap(([path, all]) => {
    const nodeIds = all.flatMap(({ node, hasDisk }) => (node && hasDisk && isReady(node) ? node.id : []));
    const isInherited = writer !== undefined && all.some(({ last }) => last.writer !== writer);
    const hasMoved = nodeIds.length > 0 && all.some(({ home, last }) => home.hostname !== last.hostname);
    return isInherited || hasMoved ? { path, nodeIds, hostnames: all.map(({ home }) => home.hostname) } : [];
  });
}
