import assert from "node:assert/strict";
import { Node } from "../src/gen/creel/cluster/v1/objects.ts";
import { buildCandidates } from "../src/stacks/build-node.ts";

describe("build nodes", () => {
  it("are ordered by host name, and then by id", () => {
    const node = (id: string, hostname: string) =>
      Node.fromPartial({ id, description: { hostname }, spec: { labels: { "creel.build": "true" } } });
    const nodes = [node("a", "build2"), node("z", "build"), node("y", "build")];
    assert.deepEqual(
      buildCandidates(nodes, "a").map(({ node }) => node.id),
      ["y", "z", "a"],
    );
  });
});
