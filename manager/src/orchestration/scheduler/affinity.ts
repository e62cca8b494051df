// Service affinity: a preference for nodes with, or without, the tasks of other services. It never rejects a node.

import type { Millis } from "@creel/shared";
import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { type Affinity, nameCandidates, policyOf } from "@creel/shared/policy";
import { type StoreView, stackOf } from "../../state/store/mod.ts";
import type { NodeInfo } from "./node-info.ts";
import type { Usage } from "./usage.ts";

/** How long a new service waits for those that it names, which are usually deployed with it. */
const WAIT_MS = 2_000;

/** A preference for or against the nodes of a service. */
export interface Wish {
  serviceId: string;
  kind: Affinity["kind"];
}

/** The wishes that concern the placement of one service. */
export interface Wishes {
  /** From its own labels. They count more than spreading its replicas over nodes. */
  own: Wish[];
  /** Of the services that name it. They count less, since one service must not concentrate another's replicas. */
  ofOthers: Wish[];
}

/** The service that an affinity names. Only one of the same stack counts. */
export function namedService(view: StoreView, service: Service, { name }: Affinity): Service | undefined {
  return nameCandidates(service.spec, name)
    .map((each) => view.serviceByName(each))
    .find((other) => other && other.id !== service.id && stackOf(other) === stackOf(service));
}

export const isMet = ({ serviceId, kind }: Wish, info: NodeInfo): boolean =>
  info.tasksOf(serviceId) > 0 === (kind === "near");

/** The affinities of all services in one state of the store. */
export class Affinities {
  readonly #view: StoreView;
  #wishes: Map<string, Wishes> | undefined;

  constructor(view: StoreView) {
    this.#view = view;
  }

  /** Undefined for a service that no affinity concerns. */
  of(serviceId: string): Wishes | undefined {
    this.#wishes ??= this.#read();
    return this.#wishes.get(serviceId);
  }

  /** Until when a service's tasks wait for the services that it names to be placed. */
  waitsUntil(serviceId: string, usage: Usage): Millis {
    const service = this.#view.service(serviceId);
    if (!service) return 0;
    const isPlaced = (affinity: Affinity): boolean => {
      const id = namedService(this.#view, service, affinity)?.id ?? "";
      return [...usage.nodesWithService(id)].some((info) => info.tasksOf(id) > 0);
    };
    return policyOf(service.spec).affinities.every(isPlaced) ? 0 : (service.meta?.createdAt ?? 0) + WAIT_MS;
  }

  #read(): Map<string, Wishes> {
    const all = new Map<string, Wishes>();
    const wishesOf = ({ id }: Service): Wishes =>
      all.getOrInsertComputed(id, () => ({ own: [], ofOthers: [] }));
    for (const service of this.#view.services()) {
      for (const affinity of policyOf(service.spec).affinities) {
        const other = namedService(this.#view, service, affinity);
        if (!other) continue;
        wishesOf(service).own.push({ serviceId: other.id, kind: affinity.kind });
        wishesOf(other).ofOthers.push({ serviceId: service.id, kind: affinity.kind });
      }
    }
    return all;
  }
}
