import assert from "node:assert/strict";
import { CauseKind, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { createTasks, newCause } from "../../src/orchestration/loops/actions.ts";
import { Sim } from "../support/sim.ts";
import { aServiceSpec, aTaskSpec } from "../support/specs.ts";

describe("a service with 150,000 replicas", () => {
  it("gets 2,000 tasks at a time while they do not run, as does a job", () => {
    const sim = new Sim();
    sim.cluster();
    const mode = {
      $case: "replicatedJob",
      value: { maxConcurrent: 150_000, totalCompletions: 150_000 },
    } as const;
    sim.service("typo", aServiceSpec("typo", 150_000));
    sim.service("job", aServiceSpec("job", 1, { mode }));
    sim.run(5_000);
    assert.deepEqual(
      ["typo", "job"].map((id) => sim.view.recordsOfService(id).length),
      [2_000, 2_000],
    );
  });

  it("gets fewer if each has a large specification or many mounts", () => {
    const sim = new Sim();
    sim.cluster();
    const mounts = Array.from({ length: 500 }, (_, i) => ({
      type: "volume",
      source: `v${i}-{{.Task.Slot}}`,
      target: `/${i}`,
    }));
    const containers = {
      mounted: { image: "a", mounts },
      large: { image: "a", env: [`A=${"a".repeat(900_000)}`] },
    };
    for (const [name, container] of Object.entries(containers))
      sim.service(name, aServiceSpec(name, 150_000, { task: aTaskSpec({ container }) }));
    sim.settle();
    assert.deepEqual(
      ["mounted", "large"].map((id) => sim.view.recordsOfService(id).length),
      [4, 10],
    );
  });

  it("gets its remaining tasks as the first ones start", () => {
    const sim = new Sim();
    sim.nodes("a");
    sim.service("large", aServiceSpec("large", 7_000));
    sim.run(20_000);
    assert.equal(sim.view.countInState(TaskState.TASK_STATE_RUNNING), 7_000);
  });

  it("is removed if an earlier release has made all its tasks, and other services get theirs afterwards", () => {
    const sim = new Sim();
    sim.cluster();
    sim.service("typo", aServiceSpec("typo", 150_000));
    const tasks = Array.from({ length: 150_000 }, (_, i) => ({
      id: `${i}`.padStart(25, "0"),
      slot: i + 1,
      nodeId: "",
      desiredState: TaskState.TASK_STATE_RUNNING,
    }));
    for (const action of createTasks("typo", tasks, newCause(CauseKind.CAUSE_MODE))) sim.apply(action);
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

describe("a service with 30,000 placement preferences", () => {
  it("is scheduled", () => {
    const sim = new Sim();
    sim.nodes("a", "b");
    const spread = Array.from({ length: 30_000 }, (_, i) => `node.labels.l${i}`);
    sim.service("web", aServiceSpec("web", 2, { task: aTaskSpec({ placement: { spread } }) }));
    sim.run(5_000);
    assert.deepEqual(sim.perNode("web"), { a: 1, b: 1 });
  });
});
