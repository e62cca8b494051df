// Whether the machine of a node that is down still runs. paths/reachability.ts records it.
import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import { NODE_TROUBLES } from "@creel/shared/kinds/node-troubles";
import { hasLeft, isDown, isDrained, isShuttingDown } from "./node-state.ts";
import type { StoreView } from "./view.ts";

/** Whether a node without heartbeats responds to pings on the overlay network. Undefined until that has been tested. */
export function answersPings(view: StoreView, nodeId: string): boolean | undefined {
  return view.of(NODE_TROUBLES).get(nodeId)?.answersPings;
}

/** Whether the node is down, but its containers and published ports may still work. Draining it overrides this. */
export function mayStillServe(view: StoreView, node: Node): boolean {
  if (!isDown(node) || hasLeft(node) || isDrained(node) || isShuttingDown(node)) return false;
  return answersPings(view, node.id) !== false;
}
