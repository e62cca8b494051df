import { Locations } from "../../state/locations/mod.ts";
import type { StoreView } from "../../state/store/mod.ts";
import { backedUpInstances } from "./instances.ts";
import { writersOf } from "./labels.ts";
import { linkedInstances, type VolumeInstance } from "./volume-instance.ts";

/**
 * Expands the instances into consistency groups, which are captured at one instant. A group contains all backed-up instances on
 * a node that (transitively) share a writing task.
 */
export function consistencyGroupsOf(view: StoreView, instances: VolumeInstance[]): VolumeInstance[][] {
  const byNode = Map.groupBy(backedUpInstances(view), ({ nodeId }) => nodeId);
  const seen = new Set<string>();
  return instances.flatMap((first) => {
    if (seen.has(first.series)) return [];
    seen.add(first.series);
    const others = (byNode.get(first.nodeId) ?? []).filter(
      ({ series, state }) => !seen.has(series) && state === first.state,
    );
    const group = linkedInstances(first, others, (a, b) => shareWriter(view, a, b));
    for (const { series } of group) seen.add(series);
    return [group];
  });
}

function shareWriter(view: StoreView, a: VolumeInstance, b: VolumeInstance): boolean {
  const ofB = writersOf(b.services, b.name);
  if (!writersOf(a.services, a.name).some((service) => ofB.includes(service))) return false;
  // With a templated volume name, each replica may have its own volume.
  const isSharedByReplicas = ({ name, copy }: VolumeInstance) =>
    !copy || Locations.of(view).servicesOf(name).length > 0;
  return (
    isSharedByReplicas(a) ||
    isSharedByReplicas(b) ||
    Object.keys(a.copy?.users ?? {}).some((user) => b.copy?.users[user] !== undefined)
  );
}
