import { NodeDescription, type Service, type TaskSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Mount } from "@creel/shared/gen/engine/v1/container.ts";
import { expandName } from "@creel/shared/task-template";
import { isNamedVolume } from "@creel/shared/volume-mounts";
import { isJob, isPerNode, type StoreView, type TaskGroup, type TaskRecord } from "../store/mod.ts";

/** Label of services whose volumes are only caches: their tasks may run on any node. */
const LABEL = "creel.volumes";
/** Such a name means another volume for each node or task, so no task returns to it. */
const NOT_OF_A_SLOT = /\.Node\b|\.Task\.(ID|Name)\b/;

/**
 * Mounts of named volumes on the nodes' own disks that hold a service's data, without those that a driver's options place
 * elsewhere, for example on NFS.
 */
export function dataMounts(spec: { labels: Record<string, string>; task?: TaskSpec } | undefined): Mount[] {
  if (spec?.labels[LABEL] === "anywhere") return [];
  return (spec?.task?.container?.mounts ?? []).filter(
    (mount) =>
      isNamedVolume(mount) &&
      (mount.volumeDriver === "" || mount.volumeDriver === "local") &&
      mount.volumeOptions.device === undefined &&
      !(isTemplate(mount.source) && NOT_OF_A_SLOT.test(mount.source)),
  );
}

/** Whether the name differs between a service's tasks: `data-{{.Task.Slot}}`. */
export function isTemplate(name: string): boolean {
  return name.includes("{{");
}

const expanded = new WeakMap<TaskGroup, Map<number | string, string[]>>();

/** The names of the volumes with a task's data. */
export function dataVolumes(view: StoreView, task: TaskRecord): string[] {
  if (!task.spec.container?.mounts.length) return [];
  const labels = view.service(task.serviceId)?.spec?.labels ?? task.group.serviceLabels;
  const names = dataMounts({ labels, task: task.spec }).map(({ source }) => source);
  if (!names.some(isTemplate)) return names;
  const bySlot = expanded.get(task.group) ?? new Map<number | string, string[]>();
  expanded.set(task.group, bySlot);
  const slot = task.slot || task.nodeId;
  return bySlot.getOrInsertComputed(slot, () => expand(names, task));
}

function expand(names: string[], record: TaskRecord): string[] {
  const context = { task: record.toTask(), nodeId: record.nodeId, node: NodeDescription.fromPartial({}) };
  try {
    return names.map((text) => expandName(text, context, "mount source"));
  } catch {
    // such a task is refused by its node
    return [];
  }
}

/**
 * The name under which a volume remembers a task: `db.1` for a replica, `agent.*` for a task on each node, `migrate` for a job.
 * It stays the same when the service is removed and created again.
 */
export function userName(service: Service, { slot }: TaskRecord): string {
  const { name } = service.spec;
  if (isPerNode(service)) return `${name}.*`;
  return isJob(service) ? name : `${name}.${slot}`;
}

/** Whether the user is a service with a task on each node. */
export function isOnEachNode(user: string): boolean {
  return user.endsWith(".*");
}
