import type { ImageNodesServer } from "@creel/shared/gen/cluster/v1/images.ts";
import { NodeState, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { hostnameOf } from "@creel/shared/node-name";
import { isFinished, type StoreView } from "../store/mod.ts";
import { nodeAddress } from "./addresses.ts";
import { unaryMethod } from "./unary-method.ts";

/** The gRPC service that lists the nodes which may have an image. Any manager answers, from its own view. */
export function imageNodes(view: () => StoreView): ImageNodesServer {
  return {
    list: unaryMethod(
      () => "",
      async ({ image }) => ({ nodes: nodesWithImage(image, view()) }),
    ),
  };
}

/** All ready nodes; `likely` are managers, where images are built, and the nodes that run the image. */
export function nodesWithImage(image: string, view: StoreView) {
  const running = nodesRunning(image, view);
  return view
    .nodes()
    .filter((node) => node.status?.state === NodeState.NODE_STATE_READY && nodeAddress(node) !== "")
    .map((node) => ({
      id: node.id,
      hostname: hostnameOf(node),
      addr: nodeAddress(node),
      likely: node.manager !== undefined || running.has(node.id),
    }));
}

function nodesRunning(image: string, view: StoreView): Set<string> {
  const nodes = new Set<string>();
  for (const { id, spec } of view.services()) {
    if (spec?.task?.container?.image !== image) continue;
    for (const task of view.recordsOfService(id)) {
      if (task.state >= TaskState.TASK_STATE_PREPARING && !isFinished(task)) nodes.add(task.nodeId);
    }
  }
  return nodes;
}
