import type { NonEmpty } from "@creel/shared";
import type { ClusterVolumeState } from "@creel/shared/api/cluster-volumes";
import type { Node, Service, VolumeCopy } from "@creel/shared/gen/cluster/v1/objects.ts";
import { placeNameOf } from "@creel/shared/places";
import { policyOf } from "@creel/shared/policy";
import { isFolder } from "@creel/shared/volume-mounts";
import { failedDiskOf, isUnreadable } from "../../state/locations/places.ts";
import { isDown, isReady, type StoreView } from "../../state/store/mod.ts";
import { writersOf } from "./labels.ts";

/** A named volume or bind-mounted directory on one node. */
export interface VolumeInstance {
  /** The volume's name, or the directory's absolute path. */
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
  /** The key under which this instance's backups are grouped. */
  series: string;
}

/** "volume data", or the path of a folder. */
export function formatVolumeName(name: string): string {
  return isFolder(name) ? name : `volume ${name}`;
}

/** Returns `state`, unless the node is not ready or cannot read the data. */
export function stateOn(node: Node | undefined, name: string, state: ClusterVolumeState): ClusterVolumeState {
  if (!node || isReady(node)) return isUnreadable(node, name) ? "missing" : state;
  return isDown(node) ? "node down" : "unknown";
}

/** Whether the instance is unusable on its node. A failed disk under any volume of its writers makes the others unusable too. */
export function isLost(view: StoreView, { name, nodeId, state, services }: VolumeInstance): boolean {
  const written = writersOf(services, name).flatMap(({ spec }) =>
    policyOf(spec).data.written.flatMap((mount) => placeNameOf(mount) ?? []),
  );
  return state !== "present" || [name, ...written].some((each) => failedDiskOf(view.node(nodeId), each));
}

/** The first instance, followed by the candidates that are linked to it directly or through each other. */
export function linkedInstances(
  first: VolumeInstance,
  candidates: Iterable<VolumeInstance>,
  areLinked: (member: VolumeInstance, other: VolumeInstance) => boolean,
): NonEmpty<VolumeInstance> {
  const group = new Set([first]);
  for (const member of group)
    for (const other of candidates) if (!group.has(other) && areLinked(member, other)) group.add(other);
  return [first, ...group.values().drop(1)];
}
