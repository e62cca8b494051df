import assert from "node:assert/strict";
import { RestartPolicy, TaskState, TaskStatus } from "@creel/shared/gen/cluster/v1/objects.ts";
import { FEATURES } from "../../src/all-features.ts";
import { healthOf } from "../../src/diagnostics/status/health.ts";
import { ListeningCluster } from "../support/listening-cluster.ts";
import { Cluster, service } from "./cluster.ts";

describe("up without a change, after an exit with 0 under restart: on-failure,", () => {
  for (const [title, ranMs, running] of [
    ["starts a database again", 120_000, 1],
    ["does not repeat a short command", 0, 0],
  ] as const)
    it(title, () => {
      const sim = new Cluster();
      const db = service("db", "db:1");
      db.spec.task.restart = RestartPolicy.fromPartial({ condition: "on-failure" });
      const stack = [db, service("web", "web:1", { after: { db: "started" } })];
      sim.up(stack, { probation: 0 });
      sim.run(ranMs);
      const { id, nodeId } = sim.running("db")[0]!;
      const updates = [
        { taskId: id, status: TaskStatus.fromPartial({ state: TaskState.TASK_STATE_COMPLETE }) },
      ];
      sim.apply({ kind: { $case: "statusBatch", value: { nodeId, updates } } });
      sim.run(30_000);
      assert.equal(sim.running("db").length, 0);
      const raft = { selfId: "a", leaderId: "a", leaderlessSince: 0, isReachable: () => true };
      const problems = () =>
        healthOf({ view: sim.view, now: sim.now, sources: FEATURES }, raft).problems.map(
          ({ Summary }) => Summary,
        );
      assert.deepEqual(problems(), running ? ["s_db has exited with code 0, and is not restarted"] : []);
      sim.up(stack);
      assert.deepEqual(problems(), []);
      assert.deepEqual([sim.last.state, sim.running("db").length], ["completed", running]);
    });
});

describe("up without a change, after an exit with 0 without a restart policy,", () => {
  for (const [title, open, running] of [
    ["starts a service again that has listened", [6379], 1],
    ["does not repeat a command that has not", [], 0],
  ] as const)
    it(title, () => {
      const sim = new ListeningCluster();
      sim.listens.set("db:1", { open: [...open] });
      const db = service("db", "db:1");
      db.spec.mayEnd = true;
      sim.up([db]);
      sim.run(62_000);
      sim.fail(sim.running("db")[0]!.id, 0);
      sim.run(30_000);
      assert.equal(sim.running("db").length, 0);
      sim.up([db]);
      assert.deepEqual([sim.last.state, sim.running("db").length], ["completed", running]);
    });
});

describe("up while the node of an unchanged database reboots", () => {
  it("waits for the node", () => {
    const sim = new Cluster();
    const stack = (version: number) => [
      service("db", "db:1", { task: { placement: { constraints: ["node.id==a"] } } }),
      service("web", `web:${version}`, { after: { db: "started" } }),
    ];
    sim.up(stack(1));
    sim.kill("a");
    sim.setNode("a", { ...sim.view.node("a")!.status!, shuttingDown: true });
    sim.run(5_000);
    sim.start(stack(2));
    sim.run(90_000);
    assert.equal(sim.last.state, "running", sim.last.error);
    sim.revive("a");
    sim.runUntil(() => sim.last.state !== "running");
    assert.equal(sim.last.state, "completed", sim.last.error);
  });
});
