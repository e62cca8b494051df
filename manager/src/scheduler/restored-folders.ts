import { BACKUP_CONFIG_ID, BACKUP_RECORDS, OPERATIONS, RECOVERIES } from "@creel/shared/kinds/backups";
import { policyOf } from "@creel/shared/policy";
import { hostPathOf, isFolder } from "@creel/shared/volume-mounts";
import { findHome, mountsFolder } from "../locations/folder-homes.ts";
import { isHolding, replacementText } from "../locations/mod.ts";
import { isPerNode, isReady, type StoreView, type TaskRecord } from "../store/mod.ts";
import { commonNodes } from "./node-paths.ts";
import type { DataNodes } from "./requirements.ts";

/**
 * The nodes that a task may run on because of the backups of its folders; undefined if they do not matter. It waits while one is being
 * restored, and follows it. In a cluster that was restored, it goes only where their data has come back.
 */
export function folderNodes(view: StoreView, task: TaskRecord): DataNodes | undefined {
  if (!task.spec.container?.mounts.some(hostPathOf)) return undefined;
  const hold = view
    .of(OPERATIONS)
    .list()
    .find(
      (each) =>
        isHolding(each) && each.volumes.some(({ name }) => isFolder(name) && mountsFolder(task, name)),
    );
  if (hold) return { ids: new Set(), text: replacementText(view, hold) };
  const service = view.service(task.serviceId);
  if (!service || isPerNode(service) || policyOf(service.spec).data.isCache) return undefined;
  const writer = view.of(RECOVERIES).get(BACKUP_CONFIG_ID)?.writer;
  const homes = view
    .of(BACKUP_RECORDS)
    .list()
    .flatMap(({ home, last }) =>
      home && last && mountsFolder(task, last.volume) ? { home, last, ...findHome(view, home) } : [],
    );
  const limits = [...Map.groupBy(homes, ({ last }) => last.volume)].flatMap(([path, all]): DataNodes[] => {
    const present = all.flatMap(({ node, hasDisk }) => (node && hasDisk && isReady(node) ? node.id : []));
    const isInherited = writer !== undefined && all.some(({ last }) => last.writer !== writer);
    const hasMoved = present.length > 0 && all.some(({ home, last }) => home.hostname !== last.hostname);
    if (!isInherited && !hasMoved) return [];
    const where = all.map(({ home }) => home.hostname).join(", ");
    const text =
      present.length > 0
        ? `the data of ${path} is on ${where}`
        : `the data of ${path} was on ${where}: restore its backup with creel backup restore ${path}, or accept the loss with creel backup run --accept ${path}`;
    return [{ ids: new Set(present), text }];
  });
  return commonNodes(limits);
}
