import assert from "node:assert/strict";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import { Hello } from "@creel/shared/gen/cluster/v1/dispatcher.ts";
import { NodeDescription } from "@creel/shared/gen/cluster/v1/objects.ts";
import { Presence, type PresenceOptions } from "../../src/dispatcher/presence.ts";
import { putCluster } from "../../src/orchestration/loops/actions.ts";
import { isDown, isReady } from "../../src/state/store/mod.ts";
import { HandClock } from "../support/hand-clock.ts";
import { Sim } from "../support/sim.ts";
import { aNode, aServiceSpec, putNode } from "../support/specs.ts";

/** A cluster of one node with one task. Writes commit once `disk` is resolved. */
function leading() {
  const [sim, clock] = [new Sim(), new HandClock()];
  sim.cluster();
  sim.nodes("a");
  sim.service("w", aServiceSpec("w", 1));
  sim.run(5_000);
  const disk = Promise.withResolvers<void>();
  const add = (action: Action) => disk.promise.then(() => void sim.apply(action)).then(() => []);
  const presence = new Presence({
    replica: { view: () => sim.view },
    batcher: { add },
    heartbeatPeriod: () => 1_000,
    onSilent: () => {},
    clock,
    logger: { info: () => {} },
  } as unknown as PresenceOptions);
  presence.start(sim.view, false);
  return { sim, clock, disk, presence };
}

describe("dispatcher/presence", () => {
  it("holds back the assignments of a node that returns without containers, until the loops have seen it", async () => {
    const { sim, clock, disk, presence } = leading();
    disk.resolve();
    clock.advance(3_000);
    await presence.register("a", "10.0.0.1", Hello.create());
    assert.deepEqual(sim.view.node("a")?.status?.survivors, { taskIds: [] });
    assert.equal(isDown(sim.view.node("a")), false, "the tasks that it starts would be stopped");
    sim.run(100);
    assert.equal(sim.view.node("a")?.status?.survivors, undefined);
  });

  it("keeps the surviving tasks of a returning node through an outage of the managers", async () => {
    const { sim, clock, disk, presence } = leading();
    disk.resolve();
    clock.advance(3_000);
    const running = sim.view.recordsOnNode("a").map(({ id }) => id);
    await presence.register("a", "10.0.0.1", Hello.fromPartial({ tasks: { running } }));
    presence.stop();
    presence.start(sim.view, true);
    await disk.promise;
    assert.equal(running.length, 1);
    assert.partialDeepStrictEqual(sim.view.node("a")?.status, {
      message: "the cluster had no leader",
      survivors: { taskIds: running },
    });
  });

  it("marks a node ready that timed out and reconnected while its first registration was being written", async () => {
    const { sim, clock, disk, presence } = leading();
    const first = presence.register("a", "10.0.0.1", Hello.create());
    clock.advance(3_000);
    const second = presence.register("a", "10.0.0.1", Hello.create());
    disk.resolve();
    await Promise.all([first, second]);
    assert.equal(isReady(sim.view.node("a")), false, "it has yet to report its tasks");
    await presence.confirm("a", "10.0.0.1");
    assert.equal(isReady(sim.view.node("a")), true);
  });
});

describe("encryption when a node joins", () => {
  const [PRIVATE, PUBLIC] = ["10.0.0.2", "203.0.113.2"];

  /** The cluster's setting after these nodes have connected, in this order, to the cluster of the node "a". */
  async function settingAfter(
    sessions: [id: string, dataPathAddr: string, canEncrypt?: boolean][],
    encryptTraffic?: boolean,
  ): Promise<boolean | undefined> {
    const { sim, disk, presence } = leading();
    disk.resolve();
    const cluster = sim.view.cluster();
    sim.apply(putCluster({ ...cluster, spec: { ...cluster.spec, encryptTraffic } }));
    for (const [id, dataPathAddr, canEncrypt = true] of [["a", "10.0.0.1"] as const, ...sessions]) {
      if (!sim.view.node(id)) sim.apply(putNode({ ...aNode(id), dataPathAddr: "", description: undefined }));
      const description = NodeDescription.fromPartial({ tunnelKey: Buffer.alloc(canEncrypt ? 32 : 0, 1) });
      await presence.register(id, dataPathAddr, Hello.fromPartial({ dataPathAddr, description }));
    }
    return sim.view.cluster().spec.encryptTraffic;
  }

  it("is turned on by a second node with a public address", async () => {
    assert.equal(await settingAfter([["b", PUBLIC]]), true);
  });

  it("stays off on a private network, and if the user has turned it off", async () => {
    assert.equal(await settingAfter([["b", PRIVATE]]), undefined);
    assert.equal(await settingAfter([["b", PUBLIC]], false), false);
  });

  it("stays off if the node could not run tasks with it", async () => {
    assert.equal(await settingAfter([["b", PUBLIC, false]]), undefined);
  });

  it("stays off if nodes already exchange traffic, which a firewall might then block", async () => {
    for (const id of ["b", "c"])
      assert.equal(
        await settingAfter([
          ["b", PRIVATE],
          [id, PUBLIC],
        ]),
        undefined,
      );
  });
});
