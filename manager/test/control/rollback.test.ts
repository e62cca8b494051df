import assert from "node:assert/strict";
import type { UpdateService } from "@creel/shared/gen/cluster/v1/control.ts";
import { replicasIn, withReplicas } from "../../src/state/feature-state/scaling-rule.ts";
import { Sim } from "../support/sim.ts";
import { aServiceSpec } from "../support/specs.ts";
import { requester } from "./requester.ts";

describe("the rollback of a service", () => {
  let sim: Sim;
  const web = () => sim.view.service("web")!;
  const state = () => `${web().spec.task.container.image} x${replicasIn(web().spec)}`;
  function update(request: Partial<UpdateService>): void {
    const value = { id: "web", version: web().meta!.version, spec: web().spec, rollback: false, ...request };
    requester(sim)({ $case: "updateService", value });
    sim.run(60_000);
  }
  function release(image: string): void {
    const { spec } = web();
    update({ spec: { ...spec, task: { ...spec.task, container: { ...spec.task.container, image } } } });
  }
  function restart(): void {
    requester(sim)({ $case: "restartService", value: "web" });
    sim.run(60_000);
  }
  const scale = (replicas: number) => update({ spec: withReplicas(web().spec, replicas) });
  const rollBack = (skipScaling = true) => update({ rollback: true, skipScaling });

  beforeEach(() => {
    sim = new Sim();
    sim.cluster();
    sim.nodes("a");
    sim.service("web", aServiceSpec("web", 1));
    sim.run(10_000);
    release("good");
    release("broken");
  });

  it("skips scaling and restarts, and keeps the replica count", () => {
    scale(2);
    restart();
    scale(3);
    rollBack();
    assert.equal(state(), "good x3");
  });

  it("happens once, until the next release", () => {
    rollBack();
    for (const change of [() => {}, restart, () => scale(2)]) {
      change();
      assert.throws(() => rollBack(), /does not have a previous spec/);
    }
    release("worse");
    rollBack();
    assert.equal(state(), "good x2");
  });

  it("toggles as Docker's does, unless it skips scaling", () => {
    scale(2);
    rollBack(false);
    assert.equal(state(), "broken x1");
    rollBack(false);
    assert.equal(state(), "broken x2");
    rollBack();
    rollBack(false);
    assert.equal(state(), "broken x2");
  });
});
