import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import {
  type ImageHistories,
  type StackResourcesServer,
  StackResourcesService,
  type VolumeComparison,
  type WantedVolume,
} from "@creel/shared/gen/cluster/v1/stack_resources.ts";
import {
  type NodeStacksServer,
  NodeStacksService,
  type PathList,
} from "@creel/shared/gen/cluster/v1/stacks.ts";
import type { NodeConnector } from "@creel/shared/tls";
import { nodeAddress, openNode } from "../grpc/addresses.ts";
import { isDown, type StoreView } from "../store/mod.ts";

const QUERY_TIMEOUT_MS = 10_000;
const REMOVE_TIMEOUT_MS = 10 * 60_000;

/** Which of the paths each node has. */
export function findPaths(
  view: StoreView,
  peers: NodeConnector,
  paths: string[],
): Promise<Map<string, PathList>> {
  return callNodes(view, async (node) => {
    using peer = openNode<NodeStacksServer>(peers, NodeStacksService, node, QUERY_TIMEOUT_MS);
    return await peer.calls.findPaths({ paths, contents: {} });
  });
}

/** How the volumes of these names differ on each node. */
export function compareVolumes(
  view: StoreView,
  peers: NodeConnector,
  volumes: WantedVolume[],
): Promise<Map<string, VolumeComparison[]>> {
  return callNodes(view, async (node) => {
    using peer = openNode<StackResourcesServer>(peers, StackResourcesService, node, QUERY_TIMEOUT_MS);
    return (await peer.calls.compareVolumes({ volumes })).volumes;
  });
}

/** Tells the nodes which images the stacks still need. One that misses the call catches up with the next. */
export async function removeOldImages(
  view: StoreView,
  peers: NodeConnector,
  histories: ImageHistories,
  signal: AbortSignal,
): Promise<void> {
  await callNodes(view, async (node) => {
    using peer = openNode<StackResourcesServer>(peers, StackResourcesService, node, REMOVE_TIMEOUT_MS);
    await peer.calls.removeOldImages(histories, { signal });
  });
}

/** The results by node id. Nodes that are down or whose call fails are missing. */
async function callNodes<T>(view: StoreView, call: (node: Node) => Promise<T>): Promise<Map<string, T>> {
  const nodes = view.nodes().filter((node) => !isDown(node) && nodeAddress(node) !== "");
  const results = await Promise.allSettled(nodes.map(async (node) => [node.id, await call(node)] as const));
  return new Map(results.flatMap((result) => (result.status === "fulfilled" ? [result.value] : [])));
}
