// Lists the cluster's volume instances: named volumes and bind-mounted directories, per node.

import type { Node, Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { hostnameOf } from "@creel/shared/node-name";
import { joinedServices } from "@creel/shared/stack";
import { isFolder, SCRATCH_PREFIX } from "@creel/shared/volume-mounts";
import { createdOn, Locations, seriesOf, serviceNameOf, stateOf } from "../../state/locations/mod.ts";
import { isPerNode, perView, type StoreView } from "../../state/store/mod.ts";
import { type BackupExclusionReason, bindMountExclusion, directoryInstances } from "./directories.ts";
import { exclusionBy, mountsOf } from "./labels.ts";
import { linkedInstances, stateOn, type VolumeInstance } from "./volume-instance.ts";

/** The copies of a volume that hold the data of services. */
export function recordedInstances(view: StoreView, name: string): VolumeInstance[] {
  const locations = Locations.of(view);
  const copies = locations.copiesOf(name).filter(({ settled }) => settled);
  return copies.map((copy) => {
    const users = Object.keys(copy.users).flatMap((user) => view.serviceByName(serviceNameOf(user)) ?? []);
    const candidates = new Set([...users, ...(copies.length === 1 ? locations.servicesOf(name) : [])]);
    const services = [...candidates].filter((service) => mountsOf(service, name).length > 0);
    return {
      name,
      nodeId: copy.nodeId,
      hostname: copy.hostname,
      copy,
      createdAt: copy.createdAt,
      state: stateOn(view.node(copy.nodeId), name, stateOf(view, name, copy)),
      services,
      included:
        services.length > 0 &&
        !storageExclusion(view, { name, nodeId: copy.nodeId, services }) &&
        !(services.some(isPerNode) && !view.node(copy.nodeId)) &&
        exclusionBy(services, name) === "",
      series: seriesOf(view, name, copy.hostname),
    };
  });
}

/**
 * Why the storage of a node's volume keeps it from being backed up. The spec does not show that for an external volume. One with
 * `o=bind` follows the rules for its directory.
 */
export function storageExclusion(
  view: StoreView,
  { name, nodeId, services }: Pick<VolumeInstance, "name" | "nodeId" | "services">,
): BackupExclusionReason | undefined {
  const facts = view.node(nodeId)?.description?.volumeFacts;
  if (!facts?.withDriver.includes(name)) return undefined;
  const path = Object.hasOwn(facts.directories, name) ? facts.directories[name] : undefined;
  if (path === undefined) return { text: "a driver or a device has its data", isAcceptable: false };
  const reasons = services.flatMap((service) =>
    mountsOf(service, name).map((mount) => bindMountExclusion(view, service, mount, path)),
  );
  if (reasons.includes(undefined)) return undefined;
  return reasons.find((reason) => !reason?.isAcceptable) ?? reasons[0];
}

/** The recorded copies of all volumes, by name. */
export function allRecordedInstances(view: StoreView): VolumeInstance[] {
  return [...Locations.of(view).names()].sort().flatMap((name) => recordedInstances(view, name));
}

/** The recorded volumes, and the services' own folders. */
export const allInstances = perView((view): VolumeInstance[] =>
  allRecordedInstances(view).concat(directoryInstances(view)),
);

/** The instances that scheduled backups include. */
export function backedUpInstances(view: StoreView): VolumeInstance[] {
  return allInstances(view).filter(({ included }) => included);
}

/** The volumes that nodes report but that are not in `recorded`. */
export function unrecordedInstances(view: StoreView, recorded: VolumeInstance[]): VolumeInstance[] {
  const isKnown = new Set(recorded.map(({ name, nodeId }) => `${nodeId} ${name}`));
  return view
    .nodes()
    .flatMap((node) =>
      (node.description?.volumes ?? [])
        .filter((name) => !isKnown.has(`${node.id} ${name}`))
        .map((name) => unrecordedInstance(node, name)),
    );
}

/** Resolves a name to its recorded instances, falling back to unrecorded volumes of that name. */
export function instancesNamed(view: StoreView, name: string): VolumeInstance[] {
  if (isFolder(name)) return directoryInstances(view).filter((each) => each.name === name);
  const recorded = recordedInstances(view, name);
  if (recorded.length > 0 || name.startsWith(SCRATCH_PREFIX)) return recorded;
  const nodes = view.nodes().filter((node) => createdOn(node, name) !== undefined);
  return nodes.map((node) => ({
    ...unrecordedInstance(node, name),
    ...(nodes.length === 1 && { series: name }),
  }));
}

/** The services that use the volume or directory, or will once it exists. */
export function servicesMounting(view: StoreView, name: string): Service[] {
  const users = instancesNamed(view, name).flatMap(({ services }) => services);
  return [...new Set([...users, ...Locations.of(view).servicesOf(name)])];
}

/** Whether the volume belongs to its node, as those of global services do. */
export function isPerNodeInstance({ services }: VolumeInstance): boolean {
  return services.some(isPerNode);
}

/** The other recorded volumes that must be on the same node, because they (transitively) share tasks or namespaces. */
export function colocatedVolumes(view: StoreView, instance: VolumeInstance): VolumeInstance[] {
  const all = allRecordedInstances(view).filter(({ name }) => name !== instance.name);
  const isSharedByReplicas = ({ series, name }: VolumeInstance) =>
    series === name && Locations.of(view).servicesOf(name).length > 0;
  const shareReplica = (a: VolumeInstance, b: VolumeInstance) =>
    Object.keys(a.copy?.users ?? {}).some((user) => Object.hasOwn(b.copy!.users, user));
  const shareTasks = (a: VolumeInstance, b: VolumeInstance) =>
    a.services.some((service) => b.services.includes(service)) &&
    (shareReplica(a, b) || [a, b].some(isSharedByReplicas));
  const joins = (a: VolumeInstance, b: VolumeInstance) =>
    a.services.some(({ spec }) =>
      joinedServices(spec.task?.container).some((name) => b.services.some((each) => each.spec.name === name)),
    );
  const belongTogether = (a: VolumeInstance, b: VolumeInstance) =>
    shareTasks(a, b) || (a.nodeId === b.nodeId && (joins(a, b) || joins(b, a)));
  return linkedInstances(instance, all, belongTogether).slice(1);
}

function unrecordedInstance(node: Node, name: string): VolumeInstance {
  return {
    name,
    nodeId: node.id,
    hostname: hostnameOf(node),
    copy: undefined,
    createdAt: createdOn(node, name)!,
    state: stateOn(node, name, "present"),
    services: [],
    included: false,
    series: `${name}@${hostnameOf(node)}`,
  };
}
