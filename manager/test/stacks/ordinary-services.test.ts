import assert from "node:assert/strict";
import { NetworkSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { StackService } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { hasEnded } from "@creel/shared/kinds/deployment";
import { contextIn, policyOf, updateOrder } from "@creel/shared/policy";
import { Cluster, service } from "./cluster.ts";

const MINUTE = 60_000;

describe("a release of a worker", () => {
  function stoppingSlowly(order: string): Cluster {
    const sim = new Cluster();
    const options = { container: { stopGracePeriod: 8 * MINUTE }, update: { parallelism: 1, order } };
    sim.up([service("worker", "worker:1", options)]);
    for (const { id } of sim.running("worker")) sim.lingering.add(id);
    sim.start([service("worker", "worker:2", options)]);
    return sim;
  }

  for (const order of ["stop-first", "start-first"])
    it(`waits for a long job within the grace period (${order})`, () => {
      const sim = stoppingSlowly(order);
      sim.run(400_000);
      sim.lingering.clear();
      sim.runUntil(() => hasEnded(sim.last));
      assert.deepEqual([sim.last.error, sim.images("worker")], ["", "worker:2"]);
    });

  it("times out if the old task never stops", () => {
    const sim = stoppingSlowly("start-first");
    sim.run(MINUTE);
    sim.now += 30 * MINUTE;
    sim.run(1000);
    assert.match(sim.last.error, /no progress .* still stopping/);
  });

  const laravel = { container: { args: ["php", "artisan", "queue:work"] } };
  for (const [what, options, life, exitCodes, state] of [
    ["keeps exiting with 0 after some jobs", {}, 3_000, [0, 0, 0, 0, 0, 0], "completed"],
    ["reaches Laravel's memory limit", laravel, 3_000, [12], "completed"],
    ["is another program that exits with 12", {}, 3_000, [12], "failed"],
    ["exits with 0 at once", {}, 0, [0], "failed"],
    ["exits with 0 and then crashes", {}, 3_000, [0, 1], "failed"],
    ["exits with 0 and is not restarted", { mayEnd: true }, 3_000, [0], "failed"],
  ] as const)
    it(`has ${state} if it ${what}`, () => {
      const sim = new Cluster();
      sim.up([service("worker", "worker:1", options)]);
      sim.start([service("worker", "worker:2", options)]);
      for (const exitCode of exitCodes) {
        sim.runUntil(() => sim.images("worker") === "worker:2");
        sim.run(life);
        for (const { id } of sim.running("worker")) sim.fail(id, exitCode);
      }
      sim.runUntil(() => hasEnded(sim.last));
      assert.equal(sim.last.state, state, sim.last.error);
    });

  it("has failed if it exits with 0 once and then keeps crashing, also just after a node was lost", () => {
    const sim = new Cluster();
    const worker = (image: string) => [service("worker", image, { update: { monitor: 30_000 } })];
    sim.up(worker("worker:1"));
    sim.start(worker("worker:2"));
    sim.runUntil(() => sim.images("worker") === "worker:2");
    const lost = sim.running("worker")[0]!.nodeId;
    sim.kill(lost);
    for (let exits = 0; exits < 20 && !hasEnded(sim.last); exits++) {
      sim.runUntil(() => hasEnded(sim.last) || sim.running("worker").some(({ nodeId }) => nodeId !== lost));
      sim.run(8_000);
      for (const { id } of sim.running("worker")) sim.fail(id, Math.min(exits, 1));
    }
    assert.equal(sim.last.state, "failed");
  });
});

describe("two versions on one volume", () => {
  it("overlap if the service asks for it, but not because a sidecar mounts the volume", () => {
    const container = { mounts: [{ type: "volume", source: "s_data", target: "/data" }] };
    const labels = { "com.docker.stack.namespace": "s", "creel.http.hosts": "git.internal" };
    const git = (order: string) => service("git", "git:1", { container, labels, update: { order } });
    const stack = contextIn([git(""), service("backup", "git:1", { container })] as StackService[], "s_git");
    const overlapFor = (order: string) =>
      updateOrder(policyOf(git("").spec), policyOf(git(order).spec, stack)).overlap;
    assert.equal(overlapFor(""), "OVERLAP_NEVER");
    assert.equal(overlapFor("start-first"), "OVERLAP_IF_HTTP");
  });
});

describe("a new network", () => {
  it("does not get the VNI of a removed one, which nodes may still have", () => {
    const sim = new Cluster();
    const vnis = ["a", "b", "c"].map((name) => {
      const { id } = sim.request("createNetwork", { spec: NetworkSpec.fromPartial({ name }) });
      sim.settle();
      const vni = sim.view.network(id)?.vni;
      sim.request("removeNetwork", id);
      return vni;
    });
    assert.equal(new Set(vnis).size, 3);
  });
});
