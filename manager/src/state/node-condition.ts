// Whether a node's containers may still run and be reached. docs/contributors/models.md has the table.

import { NODE_PROBLEMS } from "@creel/shared/kinds/node-problems";
import { hasLeft, isDown, isDrained, isReady, isShuttingDown, type StoreView } from "./store/mod.ts";

export type NodeCondition =
  | "ready"
  | "awaited" // not connected, and not marked down yet
  | "leaving" // has announced its shutdown, or left the cluster
  | "untested" // down, and not pinged since
  | "reachable" // down, but answers pings on the overlay network
  | "unreachable"
  | "returning"; // connected again; loops/returns decides which of its tasks go on

/** Classifies a node by its session state and the pings that features/network/connectivity/reachability.ts records. */
export function nodeCondition(view: StoreView, nodeId: string): NodeCondition {
  const node = view.node(nodeId);
  if (node?.status?.survivors) return "returning";
  if (isReady(node)) return "ready";
  const { answersPings, testedStatus } = view.of(NODE_PROBLEMS).get(nodeId) ?? {};
  if (!node || answersPings === false) return "unreachable";
  if (!isDown(node)) return "awaited";
  if (hasLeft(node) || isShuttingDown(node)) return "leaving";
  // a response during an earlier outage says nothing about this one
  return answersPings && testedStatus === node.status?.since ? "reachable" : "untested";
}

/** Whether the node is down, but its containers and published ports may still work. Draining it overrides this. */
export function mayStillServe(view: StoreView, nodeId: string): boolean {
  const condition = nodeCondition(view, nodeId);
  return (condition === "reachable" || condition === "untested") && !isDrained(view.node(nodeId));
}
