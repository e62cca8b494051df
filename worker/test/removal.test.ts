import assert from "node:assert/strict";
import { CreelError } from "@creel/shared";
import { RemovalEvidence } from "../src/session/removal.ts";

const error = new CreelError("node_removed", { id: "n" });
const refused = { established: false, error };

describe("a node's removal", () => {
  it("is certain if it ends a session", () => {
    assert.ok(new RemovalEvidence().isCertain({ established: true, error }, 0));
  });

  it("is otherwise certain only after five seconds of rejections without a session in between", () => {
    const evidence = new RemovalEvidence();
    const answers = (...times: number[]) => times.map((at) => evidence.isCertain(refused, at));
    assert.deepEqual(answers(0, 100, 4_000), [false, false, false]);
    assert.ok(!evidence.isCertain({ established: true, error: undefined }, 60_000));
    assert.deepEqual(answers(61_000, 70_000, 71_000), [false, false, true]);
  });
});
