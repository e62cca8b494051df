import {
  type NodeStacksServer,
  NodeStacksService,
  type PathList,
} from "@creel/shared/gen/cluster/v1/stacks.ts";
import type { NodeConnector } from "@creel/shared/tls";
import { nodeAddress, openNode } from "../grpc/addresses.ts";
import { isDown, type StoreView } from "../store/mod.ts";

const TIMEOUT_MS = 10_000;

/** Which of the paths each node has, by its id. Nodes that are down, do not answer or cannot tell are missing. */
export async function findPaths(
  view: StoreView,
  peers: NodeConnector,
  paths: string[],
): Promise<Map<string, PathList>> {
  const nodes = view.nodes().filter((node) => !isDown(node) && nodeAddress(node) !== "");
  const answers = await Promise.all(
    nodes.map(async (node) => {
      using peer = openNode<NodeStacksServer>(peers, NodeStacksService, node, TIMEOUT_MS);
      // a node that does not answer is left out, and so counts as unknown
      const answer = await peer.calls.findPaths({ paths, contents: {} }).catch(() => undefined);
      return answer ? [[node.id, answer] as const] : [];
    }),
  );
  return new Map(answers.flat());
}
