import { isCreelError } from "@creel/shared";
import type { ServiceNeeds } from "@creel/shared/gen/cluster/v1/dispatcher.ts";
import { type Node, NodeDescription, type Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { OPERATIONS } from "@creel/shared/kinds/backups";
import { FAILOVERS } from "@creel/shared/kinds/failover";
import { isTemplate, policyOf } from "@creel/shared/policy";
import { serviceImages } from "@creel/shared/stack";
import { expandName } from "@creel/shared/task-template";
import { isNamedVolume } from "@creel/shared/volume-mounts";
import { replicasIn } from "../state/feature-state/scaling-rule.ts";
import { isActive, leavesOriginals, replacesData } from "../state/locations/mod.ts";
import { type ChangeSet, hasChangesOf, isJob, nextTask, type StoreView } from "../state/store/mod.ts";

/** Limit on the slots for which a templated volume name is expanded per node. */
const MAX_SLOTS = 100;

/** The volumes that one mount or operation needs on each node. `sleeper` names the service if it can scale to zero. */
interface VolumeNeed {
  namesOn(node: Node): string[];
  sleeper: string;
}

/**
 * The volumes and images that nodes must retain although no container uses them, as when a service sleeps or waits for a
 * drained node.
 */
export class RetainedResources {
  readonly #volumes: VolumeNeed[];
  readonly #images: string[];
  readonly #byNode = new Map<string, ServiceNeeds>();

  constructor(view: StoreView) {
    const services = view.services().filter(hasNeeds);
    this.#volumes = [
      ...services.flatMap((service) => volumesOf(view, service)),
      ...volumesOfOperations(view),
    ];
    this.#images = serviceImages(
      services.filter((each) => maySleep(each) || isJob(each)).map(({ spec }) => spec),
    );
  }

  of(node: Node): ServiceNeeds {
    return this.#byNode.getOrInsertComputed(node.id, () => {
      const volumes = new Map<string, string>();
      for (const { namesOn, sleeper } of this.#volumes)
        for (const name of namesOn(node)) volumes.set(name, volumes.get(name) || sleeper);
      return { volumes: [...volumes].map(([name, sleeper]) => ({ name, sleeper })), images: this.#images };
    });
  }
}

/** Whether {@link RetainedResources} may be different after these changes. */
export function affectsRetainedResources(changes: ChangeSet): boolean {
  return (
    changes.full ||
    changes.volumes.size > 0 ||
    changes.services.values().some(({ before, after }) => hasNeeds(before) || hasNeeds(after)) ||
    hasChangesOf(changes, OPERATIONS, FAILOVERS)
  );
}

function hasNeeds(service: Service | undefined): boolean {
  if (!service) return false;
  return (service.spec.task?.container?.mounts.length ?? 0) > 0 || isJob(service) || maySleep(service);
}

function volumesOf(view: StoreView, service: Service): VolumeNeed[] {
  const sleeper = maySleep(service) ? service.spec.name : "";
  const data = policyOf(service.spec).data.volumes;
  // Cache and driver volumes have no recorded location. They matter only for a service that sleeps; otherwise its container
  // retains them.
  const mounts = sleeper ? service.spec.task.container.mounts.filter(isNamedVolume) : data;
  return mounts.map((mount) => ({
    sleeper,
    namesOn: data.includes(mount)
      ? recordedNames(view, service, mount.source)
      : (node) => expandedNames(service, mount.source, node),
  }));
}

function recordedNames(view: StoreView, service: Service, source: string): VolumeNeed["namesOn"] {
  if (!isTemplate(source)) {
    const copies = view.volume(source)?.copies;
    // until a task has used the volume, retain it on every node
    return ({ id }) => ((copies?.some(({ nodeId }) => nodeId === id) ?? true) ? [source] : []);
  }
  const own = view
    .volumes()
    .flatMap(({ id: name, copies }) =>
      copies.flatMap(({ nodeId, users }) =>
        Object.values(users).includes(service.id) ? { name, nodeId } : [],
      ),
    );
  return ({ id }) => own.filter(({ nodeId }) => nodeId === id).map(({ name }) => name);
}

function expandedNames(service: Service, source: string, { id, description }: Node): string[] {
  if (!isTemplate(source)) return [source];
  const task = nextTask(service).toTask();
  const node = description ?? NodeDescription.fromPartial({});
  const slots = Math.min(policyOf(service.spec).scaling?.max ?? replicasIn(service.spec), MAX_SLOTS);
  try {
    return Array.from({ length: slots }, (_, i) =>
      expandName(source, { task: { ...task, slot: i + 1 }, nodeId: id, node }, "mount source"),
    );
  } catch (error) {
    // the template is invalid, so the node rejects the task
    if (isCreelError(error)) return [];
    throw error;
  }
}

function volumesOfOperations(view: StoreView): VolumeNeed[] {
  const onNode = (nodeId: string, volumes: { name: string }[]): VolumeNeed => ({
    sleeper: "",
    namesOn: ({ id }) => (id === nodeId ? volumes.map(({ name }) => name) : []),
  });
  const operations = view.list(OPERATIONS);
  const arriving = operations.filter((operation) => isActive(operation) && replacesData(operation));
  // Protects a moved volume on its target before the data arrives, and thus before the source node deletes its copy.
  const needs = arriving.map(({ toNodeId, volumes }) => onNode(toNodeId, volumes));
  // The volumes on the old node contain the writes that a failover lost.
  for (const { fromNodeId, volumes } of view.list(FAILOVERS))
    for (const { kept } of volumes) needs.push(onNode(fromNodeId, [{ name: kept }]));
  // After a restore on another node, the original volumes are not pruned until the record of the restore expires.
  for (const { fromNodeId, volumes } of operations.filter(leavesOriginals))
    needs.push(onNode(fromNodeId, volumes));
  return needs;
}

/** Depends only on the spec, so that sleeping and waking send no messages to the nodes. */
function maySleep({ spec }: Service): boolean {
  return replicasIn(spec) > 0 && policyOf(spec).sleep !== undefined;
}
