import assert from "node:assert/strict";
import { RestartPolicy, type ServiceSpec, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { withMembers } from "@creel/shared/members";
import { isFinished } from "../../src/state/store/mod.ts";
import { Sim } from "../support/sim.ts";
import { aServiceSpec, aTaskSpec } from "../support/specs.ts";
import { requester } from "./requester.ts";

describe("restarting one replica", () => {
  let sim: Sim;
  const restart = (slot: number) => requester(sim)({ $case: "restartReplica", value: { id: "web", slot } });
  const running = () =>
    new Map(
      sim
        .live("web")
        .flatMap(({ slot, id, state }) => (state === TaskState.TASK_STATE_RUNNING ? [[slot, id]] : [])),
    );
  const NO_RESTART = { task: aTaskSpec({ restart: RestartPolicy.fromPartial({ condition: "none" }) }) };

  function start(change: Partial<ServiceSpec> = {}): void {
    sim = new Sim();
    sim.cluster();
    sim.nodes("a", "b", "c");
    sim.service("web", aServiceSpec("web", 3, change));
    sim.run(10_000);
  }

  it("replaces only its task, after that has stopped, whatever the restart policy", () => {
    start(NO_RESTART);
    const before = running();
    sim.onApply = (view) => {
      const started = view
        .recordsOfService("web")
        .filter((task) => task.runningSince > 0 && !isFinished(task));
      assert.ok(started.filter(({ slot }) => slot === 2).length <= 1);
    };
    restart(2);
    sim.run(5_000);
    const after = running();
    assert.deepEqual(
      [1, 2, 3].map((slot) => after.get(slot) === before.get(slot)),
      [true, false, true],
    );
    assert.equal(after.size, 3);
    assert.equal(sim.view.service("web")?.updateStatus, undefined);
  });

  it("starts a replica that has exited", () => {
    start(NO_RESTART);
    sim.fail(running().get(2) ?? assert.fail());
    sim.run(10_000);
    assert.equal(running().size, 2);
    restart(2);
    sim.run(5_000);
    assert.equal(running().size, 3);
  });

  it("is refused for a replica that does not exist, and while the service is stopped", () => {
    start();
    assert.throws(() => restart(4), /web has no replica 4/);
    requester(sim)({ $case: "changeRunState", value: { id: "web", action: "stop" } });
    assert.throws(() => restart(1), /its service is stopped/);
  });

  it("is refused for a member while another one is missing", () => {
    start(withMembers(aServiceSpec("web", 3, { labels: { "creel.members": "true" } })));
    restart(1);
    assert.throws(() => restart(2), /web\.2 cannot be restarted: web-1 is missing/);
    sim.run(5_000);
    restart(2);
  });
});
