import { Locations } from "../../state/locations/mod.ts";
import type { StoreView } from "../../state/store/mod.ts";
import type { Holding } from "./holding.ts";
import { includedHoldings } from "./inventory.ts";
import { writersOf } from "./labels.ts";

/** The holdings in groups, each with the other included ones that the same tasks write to, also by way of further ones. */
export function momentsOf(view: StoreView, holdings: Holding[]): Holding[][] {
  const byNode = Map.groupBy(includedHoldings(view), ({ nodeId }) => nodeId);
  const seen = new Set<string>();
  return holdings.flatMap((first) => {
    if (seen.has(first.series)) return [];
    seen.add(first.series);
    const group = [first];
    const others = byNode.get(first.nodeId) ?? [];
    for (const known of group)
      for (const other of others) {
        if (seen.has(other.series) || other.state !== first.state || !shareWriter(view, known, other))
          continue;
        seen.add(other.series);
        group.push(other);
      }
    return [group];
  });
}

function shareWriter(view: StoreView, a: Holding, b: Holding): boolean {
  const ofB = writersOf(b.services, b.name);
  if (!writersOf(a.services, a.name).some((service) => ofB.includes(service))) return false;
  // replicas may have volumes of their own, by a template
  const isOfAll = ({ name, copy }: Holding) => !copy || Locations.of(view).servicesOf(name).length > 0;
  return (
    isOfAll(a) ||
    isOfAll(b) ||
    Object.keys(a.copy?.users ?? {}).some((user) => b.copy?.users[user] !== undefined)
  );
}
