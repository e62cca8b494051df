import { isDeepStrictEqual } from "node:util";
import { isCreelError } from "@creel/shared";
import type { NeededVolume, ServiceNeeds } from "@creel/shared/gen/cluster/v1/dispatcher.ts";
import {
  type Node,
  NodeDescription,
  type Service,
  type VolumeUse,
} from "@creel/shared/gen/cluster/v1/objects.ts";
import { OPERATIONS } from "@creel/shared/kinds/backups";
import { FAILOVERS } from "@creel/shared/kinds/failover";
import { KEPT_COPIES } from "@creel/shared/kinds/standby";
import { isTemplate, policyOf } from "@creel/shared/policy";
import { serviceImages } from "@creel/shared/stack";
import { expandName } from "@creel/shared/task-template";
import { isFolder, isNamedVolume } from "@creel/shared/volume-mounts";
import { replicasIn } from "../state/feature-state/scaling-rule.ts";
import { forgottenVolumesOn, hasLastingUser, isActive, replacesData } from "../state/locations/mod.ts";
import { type ChangeSet, hasChangesOf, isJob, nextTask, type StoreView } from "../state/store/mod.ts";

/** Limit on the slots for which a templated volume name is expanded per node. */
const MAX_SLOTS = 100;

/** The volumes that one mount or operation needs on each node. `sleeper` names the service if it can scale to zero. */
interface VolumeNeed {
  namesOn(node: Node): string[];
  sleeper: string;
}

/** A volume that is a kept copy, or else becomes one unless a service needs it. */
interface FormerVolume {
  nodeId: string;
  name: string;
  isRecorded?: boolean;
}

/**
 * The volumes and images that nodes must retain although no container uses them, as when a service sleeps or waits for a
 * drained node, and the kept copies.
 */
export class RetainedResources {
  readonly #volumes: VolumeNeed[];
  readonly #former: Map<string, FormerVolume[]>;
  readonly #images: string[];
  readonly #byNode = new Map<string, ServiceNeeds>();

  constructor(view: StoreView) {
    const services = view.services().filter(hasNeeds);
    this.#volumes = [
      ...services.flatMap((service) => volumesOf(view, service)),
      ...volumesOfOperations(view),
    ];
    this.#former = Map.groupBy(formerVolumes(view), ({ nodeId }) => nodeId);
    this.#images = serviceImages(
      services.filter((each) => maySleep(each) || isJob(each)).map(({ spec }) => spec),
    );
  }

  of(node: Node): ServiceNeeds {
    return this.#byNode.getOrInsertComputed(node.id, () => {
      const volumes = new Map<string, NeededVolume>();
      for (const { namesOn, sleeper } of this.#volumes)
        for (const name of namesOn(node))
          volumes.set(name, { name, sleeper: volumes.get(name)?.sleeper || sleeper });
      for (const { name, isRecorded } of this.#former.get(node.id) ?? [])
        if (isRecorded || !volumes.has(name)) volumes.set(name, { name, sleeper: "", isKept: true });
      return { volumes: [...volumes.values()], images: this.#images };
    });
  }
}

/** Whether {@link RetainedResources} may be different after these changes. */
export function affectsRetainedResources(changes: ChangeSet): boolean {
  return (
    changes.full ||
    changes.volumes.size > 0 ||
    changes.nodes.values().some(({ before, after }) => !isDeepStrictEqual(usedOn(before), usedOn(after))) ||
    changes.services.values().some(({ before, after }) => hasNeeds(before) || hasNeeds(after)) ||
    hasChangesOf(changes, OPERATIONS, FAILOVERS, KEPT_COPIES)
  );
}

function usedOn(node: Node | undefined): Record<string, VolumeUse> {
  return node?.description?.volumeFacts?.used ?? {};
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

/** Protects a moved volume on its target before the data arrives, and on its source until the operation ends. */
function volumesOfOperations(view: StoreView): VolumeNeed[] {
  return view
    .list(OPERATIONS)
    .filter((operation) => isActive(operation) && replacesData(operation))
    .map(({ fromNodeId, toNodeId, volumes }) => ({
      sleeper: "",
      namesOn: ({ id }) => (id === toNodeId || id === fromNodeId ? volumes.map(({ name }) => name) : []),
    }));
}

/** Includes what is about to be recorded as a kept copy, so that no prune comes first. */
function formerVolumes(view: StoreView): FormerVolume[] {
  const used = view
    .volumes()
    .flatMap(({ id: name, copies }) =>
      copies.filter((copy) => hasLastingUser(view, copy)).map(({ nodeId }) => ({ nodeId, name })),
    );
  const left = view
    .list(OPERATIONS)
    .filter((each) => replacesData(each) && each.fromNodeId !== each.toNodeId)
    .flatMap(({ fromNodeId: nodeId, volumes }) =>
      volumes.flatMap(({ name, toCreatedAt }) => (toCreatedAt === 0 ? [] : { nodeId, name })),
    )
    .filter(({ nodeId, name }) => !view.volume(name)?.copies.some((copy) => copy.nodeId === nodeId));
  // The volumes on the old node contain the writes that a failover lost.
  const failed = view
    .list(FAILOVERS)
    .flatMap(({ fromNodeId: nodeId, volumes }) => volumes.map(({ kept: name }) => ({ nodeId, name })));
  const forgotten = view
    .nodes()
    .flatMap((node) => forgottenVolumesOn(view, node).map((name) => ({ nodeId: node.id, name })));
  const recorded = view
    .list(KEPT_COPIES)
    .filter(({ standby, isObsolete }) => !standby && !isObsolete)
    .map(({ nodeId, name }) => ({ nodeId, name, isRecorded: true }));
  return [...used, ...left, ...failed, ...forgotten, ...recorded].filter(({ name }) => !isFolder(name));
}

/** Depends only on the spec, so that sleeping and waking send no messages to the nodes. */
function maySleep({ spec }: Service): boolean {
  return replicasIn(spec) > 0 && policyOf(spec).sleep !== undefined;
}
