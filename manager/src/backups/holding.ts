import type { ClusterVolumeState } from "@creel/shared/api/cluster-volumes";
import type { Node, Service, VolumeCopy } from "@creel/shared/gen/cluster/v1/objects.ts";
import { isFolder } from "@creel/shared/volume-mounts";
import { isUnreadable } from "../locations/places.ts";
import { isDown, isReady } from "../store/mod.ts";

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
