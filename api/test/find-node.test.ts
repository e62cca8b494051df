import assert from "node:assert/strict";
import { Node, NodeState } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { ClusterView } from "../src/backend/backend.ts";
import { findNode, findNodeToRemove } from "../src/map/find.ts";

describe("a name that several nodes have", () => {
  const node = (id: string, state: NodeState, more: Partial<Node> = {}): Node => ({
    ...Node.fromPartial({ id, description: { hostname: "box" }, status: { state } }),
    ...more,
  });
  const viewOf = (...nodes: Node[]) => ({ nodes: () => nodes }) as ClusterView;
  const [old, live] = [node("old", NodeState.NODE_STATE_DOWN), node("live", NodeState.NODE_STATE_READY)];

  it("finds the live node if the others are workers that are down", () => {
    assert.equal(findNode(viewOf(old, live), "box", "").id, "live");
    assert.equal(findNode(viewOf(old, live), "old", "").id, "old");
    assert.equal(findNode(viewOf(old), "box", "").id, "old");
  });

  it("is ambiguous otherwise", () => {
    const manager = { ...old, manager: { raftId: 2, addr: "" } };
    for (const nodes of [
      [manager, live],
      [old, { ...old, id: "older" }],
      [live, { ...live, id: "other" }],
    ])
      assert.throws(() => findNode(viewOf(...nodes), "box", ""), { code: "ambiguous_id" });
  });

  it("never selects a node to remove", () => {
    assert.throws(
      () => findNodeToRemove(viewOf(old, live), "box", ""),
      /use the id of one of them \(old, live\)/,
    );
    assert.equal(findNodeToRemove(viewOf(old), "box", "").id, "old");
  });
});
