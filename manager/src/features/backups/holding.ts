import type { ClusterVolumeState } from "@creel/shared/api/cluster-volumes";
import type { Node, Service, VolumeCopy } from "@creel/shared/gen/cluster/v1/objects.ts";
import { placeNameOf } from "@creel/shared/places";
import { policyOf } from "@creel/shared/policy";
import { isFolder } from "@creel/shared/volume-mounts";
import { failedDiskOf, isUnreadable } from "../../state/locations/places.ts";
import { isDown, isReady, type StoreView } from "../../state/store/mod.ts";
import { writersOf } from "./labels.ts";

/** A named volume or a folder of one node, with all that the managers know of it. */
export interface Holding {
  /** Of a folder: its path. */
  name: string;
  nodeId: string;
  hostname: string;
  /** Undefined for a folder, and for a volume that no service has used there. */
  copy: VolumeCopy | undefined;
  /** As `VolumeCopy.createdAt`. */
  createdAt: number;
  state: ClusterVolumeState;
  services: Service[];
  /** Whether the regular backups include it. */
  included: boolean;
  /** The name of its backups. */
  series: string;
}

/** "volume data", or the path of a folder. */
export function holdingText(name: string): string {
  return isFolder(name) ? name : `volume ${name}`;
}

/** The state of data on a node, unless the node's own hides it. */
export function stateOn(node: Node | undefined, name: string, state: ClusterVolumeState): ClusterVolumeState {
  if (!node || isReady(node)) return isUnreadable(node, name) ? "missing" : state;
  return isDown(node) ? "node down" : "unknown";
}

/** Whether the data's services cannot go on where it is. A failed disk under one of their volumes strands the others too. */
export function isLost(view: StoreView, { name, nodeId, state, services }: Holding): boolean {
  const written = writersOf(services, name).flatMap(({ spec }) =>
    policyOf(spec).data.written.flatMap((mount) => placeNameOf(mount) ?? []),
  );
  return state !== "present" || [name, ...written].some((each) => failedDiskOf(view.node(nodeId), each));
}
