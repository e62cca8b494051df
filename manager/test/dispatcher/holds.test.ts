import assert from "node:assert/strict";
import { Availability, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { Endpoints } from "../../src/dispatcher/endpoints.ts";
import { isLive } from "../../src/state/store/mod.ts";
import { Sim } from "../support/sim.ts";
import { aNetwork, aServiceSpec, aTaskSpec, putNetwork } from "../support/specs.ts";

/** One running task, and a history of how new connections were handled. */
class Served extends Sim {
  readonly endpoints = new Endpoints();
  readonly seen: string[] = [];

  constructor(history = 5) {
    super();
    this.onApply = (view, changed) => {
      this.endpoints.apply(changed, view);
      this.look();
    };
    this.cluster(history);
    this.nodes("n1", "n2");
    this.apply(putNetwork(aNetwork("net", "net")));
    this.deploy("web:1");
    this.run(20_000);
    assert.deepEqual(this.seen.splice(0, 2, "served"), ["refused", "served"], "a first start");
  }

  look(): void {
    const [balancer] = this.endpoints.table("net")?.delta("n1", undefined)?.set ?? [];
    const state = balancer?.backends.length ? "served" : balancer?.hold ? "held" : "refused";
    if (this.seen.at(-1) !== state) this.seen.push(state);
  }

  deploy(image: string, replicas = 1): void {
    const task = aTaskSpec({ container: { image }, networks: [{ target: "net" }] });
    this.service("web", aServiceSpec("web", replicas, { task, labels: { "creel.drain": "stop-first" } }));
  }
}

describe("new connections to a service without a ready task", () => {
  for (const history of [5, 0])
    it(`are held during a stop-first update, with a task history of ${history}`, () => {
      const sim = new Served(history);
      sim.deploy("web:2");
      sim.run(20_000);
      assert.deepEqual(sim.seen, ["served", "held", "served"]);
      assert.equal(sim.endpoints.nextHoldEnd, undefined);
    });

  it("are held during a drain", () => {
    const sim = new Served();
    sim.availability(sim.live("web")[0]!.nodeId, Availability.AVAILABILITY_DRAIN);
    sim.run(20_000);
    assert.deepEqual(sim.seen, ["served", "held", "served"]);
  });

  it("are refused after a crash, and without replicas", () => {
    const sim = new Served();
    sim.fail(sim.live("web")[0]!.id);
    sim.run(20_000);
    sim.deploy("web:2", 0);
    sim.run(20_000);
    assert.deepEqual(sim.seen, ["served", "refused", "served", "refused"]);
  });

  it("are refused once the new task has failed, until the rollback", () => {
    const sim = new Served();
    sim.broken.set("web:2", TaskState.TASK_STATE_RUNNING);
    sim.deploy("web:2");
    sim.run(20_000);
    assert.deepEqual(sim.seen, ["served", "held", "refused", "held", "served"]);
  });

  it("are refused when the new task takes too long", () => {
    const sim = new Served();
    sim.deploy("web:2");
    while (!sim.seen.includes("held") && sim.live("web").length > 0) sim.run(500);
    for (const { id } of sim.view.recordsOfService("web").filter(isLive)) sim.stalled.add(id);
    assert.equal(sim.endpoints.nextHoldEnd, sim.now + 30_000);
    sim.run(30_000);
    assert.deepEqual([...sim.endpoints.endHolds(sim.view, sim.now)], ["net"]);
    sim.look();
    assert.deepEqual(sim.seen, ["served", "held", "refused"]);
  });
});
