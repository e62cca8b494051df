import type { Primaries } from "@creel/shared/gen/cluster/v1/dispatcher.ts";
import { isWanted, perView } from "../state/store/mod.ts";

/** The services that have a primary, and the peers that a node must reach in order to trust the primary's address. */
export const primariesOf = perView((view): Primaries => {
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
