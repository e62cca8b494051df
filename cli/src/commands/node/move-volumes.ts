import type { ClusterVolume } from "@creel/shared/api/cluster-volumes";
import type { Context } from "../../context.ts";

/**
 * Splits a node's volumes into service data, which can move, and the volumes of global services and standalone containers,
 * which stay.
 */
export async function volumesOn(
  { client }: Context,
  nodeId: string,
): Promise<{ moving: ClusterVolume[]; staying: ClusterVolume[] }> {
  const volumes = (await client.call("GET /creel/volumes")).filter(({ NodeID }) => NodeID === nodeId);
  const moves = ({ Recorded, PerNode }: ClusterVolume) => Recorded && !PerNode;
  return { moving: volumes.filter(moves), staying: volumes.filter((volume) => !moves(volume)) };
}

/** Warns about services that cannot run because their volumes are on the drained node. */
export async function warnOfStoppedServices(context: Context, nodeId: string): Promise<void> {
  // The drain has succeeded, so a failed lookup must not fail the command.
  const { moving } = await volumesOn(context, nodeId).catch(() => ({ moving: [] }));
  for (const { Name, Node, Services } of moving.filter((volume) => volume.Services.length > 0))
    context.warn(
      `WARNING: ${Services.join(", ")} cannot run while ${Node} is drained, because volume ${Name} is there: move it with creel volume move ${Name}`,
    );
}
