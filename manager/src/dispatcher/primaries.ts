import type { Primaries } from "@creel/shared/gen/cluster/v1/dispatcher.ts";
import { isWanted, type StoreView } from "../state/store/mod.ts";

const known = new WeakMap<StoreView, Primaries>();

/** The services with a primary, and the nodes that a node has to reach to trust its address. */
export function primariesOf(view: StoreView): Primaries {
  return known.getOrInsertComputed(view, () => {
    const addressesOf = (ids: string[]) =>
      [...new Set(ids)].flatMap((id) => view.node(id)?.dataPathAddr || []).sort();
    const services = view
      .services()
      .filter(({ spec }) => spec.task.members?.hasPrimary)
      .map(({ id }) => {
        const tasks = view.recordsOfService(id).filter(isWanted);
        return { serviceId: id, nodes: addressesOf(tasks.map(({ nodeId }) => nodeId)) };
      });
    const managers = services.length > 0 ? view.nodes().filter(({ manager }) => manager) : [];
    return { managers: addressesOf(managers.map(({ id }) => id)), services };
  });
}
