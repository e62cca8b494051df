// Which volumes need a standby copy.

import { minOf, type NonEmpty } from "@creel/shared";
import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { StandbyCopy } from "@creel/shared/gen/cluster/v1/standby.ts";
import type { WithMeta } from "@creel/shared/kind";
import { STANDBY_COPIES } from "@creel/shared/kinds/standby";
import { policyOf } from "@creel/shared/policy";
import { isPreview } from "../../../state/feature-state/mod.ts";
import { isCopyOf, replacementOf } from "../../../state/locations/mod.ts";
import { isPerNode, type StoreView, stackOf } from "../../../state/store/mod.ts";
import { allInstances, isPerNodeInstance } from "../../volume-inventory/instances.ts";
import { owningServices, writersOf } from "../../volume-inventory/labels.ts";
import { linkedInstances, type VolumeInstance } from "../../volume-inventory/volume-instance.ts";

/** The volumes and directories of one node that share tasks. They are captured at one instant, and restored together. */
export interface StandbyGroup extends ColocationGroup {
  intervalMs: number;
}

/** All standby groups, including those whose node is down. Previews get no copies. */
export function standbyGroups(view: StoreView): StandbyGroup[] {
  if (!view.services().some(({ spec }) => policyOf(spec).standby)) return [];
  return colocationGroups(view).flatMap((group) => {
    const intervals = group.services.flatMap(({ spec }) => policyOf(spec).standby?.intervalMs ?? []);
    return intervals.length > 0 ? { ...group, intervalMs: minOf(intervals) } : [];
  });
}

export function standbyGroupOf(view: StoreView, instance: VolumeInstance): StandbyGroup | undefined {
  return standbyGroups(view).find(({ instances }) => instances.includes(instance));
}

export interface ColocationGroup {
  instances: NonEmpty<VolumeInstance>;
  nodeId: string;
  /** The sorted names of the instances. */
  volumes: string[];
  /** The services that own the data, excluding previews. */
  services: Service[];
}

const colocationCache = new WeakMap<StoreView, ColocationGroup[]>();

/** Partitions the volume instances into sets that must be on the same node. */
export function colocationGroups(view: StoreView): ColocationGroup[] {
  return colocationCache.getOrInsertComputed(view, findColocationGroups);
}

function findColocationGroups(view: StoreView): ColocationGroup[] {
  const remaining = new Set(
    allInstances(view).filter((each) => !isPerNodeInstance(each) || !each.services.every(isPerNode)),
  );
  const groups: ColocationGroup[] = [];
  for (const first of remaining) {
    const instances = linkedInstances(first, remaining, belongTogether);
    for (const each of instances) remaining.delete(each);
    const services = instances
      .flatMap((each) => owningServices(each.services, each.name))
      .filter((service) => !isPreview(view, stackOf(service)) && mayRunOn(view, service, first.nodeId));
    groups.push({
      instances,
      services,
      nodeId: first.nodeId,
      volumes: instances.map(({ name }) => name).sort(),
    });
  }
  return groups;
}

/** A service runs where it writes. Other nodes may have a directory that it only reads, but those copies are not its data. */
function mayRunOn(view: StoreView, service: Service, nodeId: string): boolean {
  const written = allInstances(view).filter(
    ({ services, name }) => services.includes(service) && writersOf([service], name).length > 0,
  );
  return written.length === 0 || written.some((each) => each.nodeId === nodeId);
}

/** A service that only reads another stack's data is grouped with that data only if both stacks have standby copies. */
function belongTogether(a: VolumeInstance, b: VolumeInstance): boolean {
  const shared =
    a.nodeId === b.nodeId ? a.services.filter((each) => !isPerNode(each) && b.services.includes(each)) : [];
  if (shared.length === 0) return false;
  const owners = [a, b].map(({ services, name }) => owningServices(services, name));
  return (
    shared.some((service) => owners.every((each) => each.includes(service))) ||
    owners.every((each) => each.some(({ spec }) => policyOf(spec).standby))
  );
}

/** The group's newest copy, which is the one that gets refreshed. */
export function currentCopy(view: StoreView, { instances }: StandbyGroup): WithMeta<StandbyCopy> | undefined {
  return view
    .list(STANDBY_COPIES)
    .filter(
      (copy) => copy.sources.length === instances.length && instances.every((each) => isCopyOf(copy, each)),
    )
    .sort((a, b) => b.meta.version - a.meta.version)[0];
}

/** Whether the data is there, and is not about to be replaced. */
export function isCopyable(view: StoreView, { instances }: StandbyGroup): boolean {
  return instances.every(({ name, state }) => state === "present" && !replacementOf(view, name));
}
