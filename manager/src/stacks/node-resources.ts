import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import {
  type ImageHistories,
  type StackResourcesServer,
  StackResourcesService,
  type VolumeComparison,
  type WantedVolume,
} from "@creel/shared/gen/cluster/v1/stack_resources.ts";
import type { NodeConnector } from "@creel/shared/tls";
import { nodeAddress, openNode } from "../grpc/addresses.ts";
import { isDown, type StoreView } from "../store/mod.ts";

const COMPARE_TIMEOUT_MS = 10_000;
const REMOVE_TIMEOUT_MS = 10 * 60_000;

/** How the volumes of these names differ on each node, by its id. Nodes that are down, do not answer or cannot tell are missing. */
export async function compareVolumes(
  view: StoreView,
  peers: NodeConnector,
  volumes: WantedVolume[],
): Promise<Map<string, VolumeComparison[]>> {
  const answers = await Promise.all(
    nodesIn(view).map(async (node) => {
      using peer = openNode<StackResourcesServer>(peers, StackResourcesService, node, COMPARE_TIMEOUT_MS);
      // the caller goes by what such a node has reported before
      const answer = await peer.calls.compareVolumes({ volumes }).catch(() => undefined);
      return answer ? [[node.id, answer.volumes] as const] : [];
    }),
  );
  return new Map(answers.flat());
}

/** Tells the nodes which images the stacks still need. */
export async function removeOldImages(
  view: StoreView,
  peers: NodeConnector,
  histories: ImageHistories,
  signal: AbortSignal,
): Promise<void> {
  await Promise.all(
    nodesIn(view).map(async (node) => {
      using peer = openNode<StackResourcesServer>(peers, StackResourcesService, node, REMOVE_TIMEOUT_MS);
      // a node that misses the call catches up with the next one
      await peer.calls.removeOldImages(histories, { signal }).catch(() => undefined);
    }),
  );
}

function nodesIn(view: StoreView): Node[] {
  return view.nodes().filter((node) => !isDown(node) && nodeAddress(node) !== "");
}
