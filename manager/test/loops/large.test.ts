import assert from "node:assert/strict";
import { Sim } from "../support/sim.ts";
import { aServiceSpec, aTaskSpec } from "../support/specs.ts";

describe("a service with 150,000 replicas", function () {
  this.timeout(180_000);

  it("is removed, and other services get their tasks afterwards", () => {
    const sim = new Sim();
    sim.cluster();
    const typo = aServiceSpec("typo", 150_000);
    sim.service("typo", typo);
    sim.settle();
    assert.equal(sim.view.recordsOfService("typo").length, 150_000);
    sim.apply({ kind: { $case: "removeService", value: "typo" } });
    sim.run(1_000);
    assert.equal(sim.view.recordsOfService("typo").length, 0);
    sim.nodes("a");
    sim.service("web", aServiceSpec("web", 2));
    sim.run(5_000);
    assert.equal(sim.live("web").length, 2);
  });
});

describe("a service with 30,000 placement preferences", function () {
  this.timeout(30_000);

  it("is scheduled", () => {
    const sim = new Sim();
    sim.nodes("a", "b");
    const spread = Array.from({ length: 30_000 }, (_, i) => `node.labels.l${i}`);
    sim.service("web", aServiceSpec("web", 2, { task: aTaskSpec({ placement: { spread } }) }));
    sim.run(5_000);
    assert.deepEqual(sim.perNode("web"), { a: 1, b: 1 });
  });
});
