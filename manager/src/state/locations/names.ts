import { NodeDescription, type Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { isTemplate, localVolumes, policyOf } from "@creel/shared/policy";
import { expandName } from "@creel/shared/task-template";
import { isJob, isPerNode, type StoreView, type TaskGroup, type TaskRecord } from "../store/mod.ts";

const expanded = new WeakMap<TaskGroup, Map<number | string, string[]>>();

/** The names of the volumes with a task's data. */
export function dataVolumes(view: StoreView, task: TaskRecord): string[] {
  if (!task.spec.container?.mounts.length) return [];
  if (policyOf(view.service(task.serviceId)?.spec ?? { labels: task.group.serviceLabels }).data.isCache)
    return [];
  const names = localVolumes(task.spec.container.mounts).map(({ source }) => source);
  if (!names.some(isTemplate)) return names;
  const bySlot = expanded.getOrInsertComputed(task.group, () => new Map());
  const slot = task.slot || task.nodeId;
  return bySlot.getOrInsertComputed(slot, () => expand(names, task));
}

function expand(names: string[], record: TaskRecord): string[] {
  const context = { task: record.toTask(), nodeId: record.nodeId, node: NodeDescription.fromPartial({}) };
  try {
    return names.map((text) => expandName(text, context, "mount source"));
  } catch {
    // the template is invalid, so the node rejects the task
    return [];
  }
}

/**
 * The key under which a volume records a task that uses it: `db.1` for a replica, `agent.*` for a global service, `migrate` for
 * a job. It is stable when the service is removed and recreated.
 */
export function userName(service: Service, { slot }: TaskRecord): string {
  const { name } = service.spec;
  if (isPerNode(service)) return `${name}.*`;
  return isJob(service) ? name : `${name}.${slot}`;
}

/** The name of the service in a `userName` key. */
export function serviceNameOf(user: string): string {
  return user.replace(/\.(\d+|\*)$/, "");
}

/** Whether this `userName` key belongs to a global service. */
export function isOnEachNode(user: string): boolean {
  return user.endsWith(".*");
}
