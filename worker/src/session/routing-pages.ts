import type { Assignments } from "@creel/shared/gen/cluster/v1/dispatcher.ts";
import type { RoutingUpdate } from "@creel/shared/gen/cluster/v1/routes.ts";

/** Collects the pages of one stream's routing updates. The proxy gets each update whole, so no route disappears meanwhile. */
export class RoutingPages {
  #earlier: RoutingUpdate["set"] | undefined;

  /** Replaces the page in `assignments` by the whole update, or by no change if more pages follow. */
  complete(assignments: Assignments): void {
    const { routing, routingContinues } = assignments;
    if (!routing || !(routingContinues || this.#earlier)) return;
    const set = Object.assign(this.#earlier ?? {}, routing.set);
    for (const key of routing.remove) delete set[key];
    this.#earlier = routingContinues ? set : undefined;
    assignments.routing = routingContinues ? undefined : { ...routing, set };
  }
}
