import type { ClusterVolume } from "@creel/shared/api/cluster-volumes";
import type { Context } from "../../context.ts";
import { followOperations } from "../operation/follow.ts";

/** A node's volumes: the data of services, which can move, and those of global services and single containers. */
export async function volumesOn(
  { client }: Context,
  nodeId: string,
): Promise<{ moving: ClusterVolume[]; staying: ClusterVolume[] }> {
  const volumes = (await client.call("GET /creel/volumes")).filter(({ NodeID }) => NodeID === nodeId);
  const moves = ({ Recorded, PerNode }: ClusterVolume) => Recorded && !PerNode;
  return { moving: volumes.filter(moves), staying: volumes.filter((volume) => !moves(volume)) };
}

/** Moves the data of services from a node to others, one after the other; throws at the first that does not move. */
export async function moveVolumesOff(context: Context, nodeId: string): Promise<void> {
  const moved = new Set<string>();
  for (const { Name: name } of (await volumesOn(context, nodeId)).moving) {
    if (moved.has(name)) continue;
    const request = { params: { name }, body: { From: nodeId } };
    const { Operations } = await context.client.call("POST /creel/volumes/:name/move", request);
    await followOperations(context, Operations);
    for (const each of Operations.flatMap(({ Volumes }) => Volumes)) moved.add(each);
  }
}

/** Warns of the services that stop on a drained node, because they wait for their data. */
export async function warnOfStoppedServices(context: Context, nodeId: string): Promise<void> {
  // the drain has succeeded, so a missing warning must not fail it
  const { moving } = await volumesOn(context, nodeId).catch(() => ({ moving: [] }));
  for (const { Name, Node, Services } of moving.filter((volume) => volume.Services.length > 0))
    context.warn(
      `WARNING: ${Services.join(", ")} cannot run while ${Node} is drained, because volume ${Name} is there: move it with creel volume move ${Name}`,
    );
}
