// Queries the nodes about the host paths and volumes that a deployment will use.

import { type Logger, messageOf } from "@creel/shared";
import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import {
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
import type { NodeConnection, NodeConnector } from "@creel/shared/tls";
import type { ServiceDefinition } from "@grpc/grpc-js";
import { nodeAddress, openNode } from "../../../cluster/grpc/addresses.ts";
import type { ManagerContext } from "../../../feature.ts";
import { isDown, type StoreView } from "../../../state/store/mod.ts";

const QUERY_TIMEOUT_MS = 10_000;

type Call<Server, T> = (calls: NodeConnection<Server>["calls"]) => Promise<T>;

/** Creates a caller for a gRPC service of the nodes. A call returns undefined if the node is down or the call fails. */
export function nodeCaller<Server>(
  { peers, logger }: { peers: NodeConnector; logger?: Logger },
  service: ServiceDefinition,
  timeoutMs: number,
): <T>(node: Node | undefined, call: Call<Server, T>) => Promise<T | undefined> {
  return async (node, call) => {
    if (!node || isDown(node) || nodeAddress(node) === "") return undefined;
    try {
      using peer = openNode<Server>(peers, service, node, timeoutMs);
      return await call(peer.calls);
    } catch (error) {
      logger?.debug({ node: node.id, error: messageOf(error) }, "could not call a node for a deployment");
      return undefined;
    }
  };
}

export const nodeResourceQueries = ({ replica, peers }: ManagerContext) => ({
  /** Which of the paths each node has. */
  findPaths(paths: string[]): Promise<Map<string, PathList>> {
    const call = nodeCaller<NodeStacksServer>({ peers }, NodeStacksService, QUERY_TIMEOUT_MS);
    return byNode(replica.view(), (node) => call(node, (calls) => calls.findPaths({ paths, contents: {} })));
  },

  /** How the volumes of these names differ on each node. */
  compareVolumes(volumes: WantedVolume[]): Promise<Map<string, VolumeComparison[]>> {
    const call = nodeCaller<StackResourcesServer>({ peers }, StackResourcesService, QUERY_TIMEOUT_MS);
    return byNode(replica.view(), (node) =>
      call(node, async (calls) => (await calls.compareVolumes({ volumes })).volumes),
    );
  },
});

/** The results by node id. Nodes without one are missing. */
async function byNode<T>(
  view: StoreView,
  of: (node: Node) => Promise<T | undefined>,
): Promise<Map<string, T>> {
  const results = await Promise.all(view.nodes().map(async (node) => [node.id, await of(node)] as const));
  return new Map(results.flatMap(([id, result]) => (result ? [[id, result]] : [])));
}
