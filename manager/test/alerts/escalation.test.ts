import assert from "node:assert/strict";
import { write } from "@creel/shared/kind";
import type { DetectedProblem } from "../../src/diagnostics/causes/problem.ts";
import { Decider } from "../../src/features/operations/alerts/decide.ts";
import { Cluster } from "../stacks/cluster.ts";

describe("the alert of a partly reachable node", () => {
  it("is followed by one more when the node dies, however often it flaps", () => {
    const [cluster, decider] = [new Cluster(), new Decider()];
    const alerts = (Kind: DetectedProblem["Kind"]) => {
      const Subject = { Kind: "node", ID: "a", Name: "a" } as const;
      const problem: DetectedProblem = {
        ID: "node/a",
        Kind,
        Severity: "critical",
        Subject,
        Summary: Kind,
        since: 0,
        alertDelay: 0,
        causes: () => [],
      };
      const { begun, writes } = decider.decide(cluster.view, [problem], 1);
      cluster.apply(write(writes));
      return begun.length;
    };
    assert.deepEqual(
      (["node-unreachable", "node-down", "node-unreachable", "node-down"] as const).map(alerts),
      [1, 1, 0, 0],
    );
  });
});
