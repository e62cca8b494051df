import assert from "node:assert/strict";
import { type ServiceSpec, TaskState, UpdateConfig } from "@creel/shared/gen/cluster/v1/objects.ts";
import { Endpoints } from "../../src/dispatcher/endpoints.ts";
import { fullChange, isFinished, type TaskRecord } from "../../src/state/store/mod.ts";
import { Sim } from "../support/sim.ts";
import { aNetwork, aNode, aServiceSpec, aTaskSpec, putNetwork, putNode } from "../support/specs.ts";

const NETWORK = "w1";
const addressOf = (task: TaskRecord | undefined): string | undefined => task?.attachments()[0]?.address;

/** One replica on n1, with a network that has four addresses beside its gateway and virtual IP. */
class Replica extends Sim {
  readonly endpoints = new Endpoints();
  readonly first: TaskRecord;

  constructor(order = "stop-first") {
    super();
    this.nodes("n1");
    this.apply(putNode(aNode("n2", { dataPathAddr: "10.9.0.2" })));
    const network = aNetwork(NETWORK, "shop");
    this.apply(putNetwork({ ...network, spec: { ...network.spec, subnet: "10.5.0.0/29" } }));
    this.endpoints.apply(fullChange(this.view.index, this.now), this.view);
    this.onApply = (view, changes) => void this.endpoints.apply(changes, view);
    this.service("web", this.spec("web:1", "n1", order));
    this.run(10_000);
    this.first = this.live("web")[0]!;
  }

  spec(image: string, node: string, order = "stop-first"): ServiceSpec {
    const placement = { constraints: [`node.id==${node}`] };
    const task = aTaskSpec({ container: { image }, networks: [{ target: NETWORK }], placement });
    return aServiceSpec("web", 1, { task, update: UpdateConfig.fromPartial({ order, parallelism: 1 }) });
  }

  get address(): string | undefined {
    assert.equal(this.live("web").length, 1);
    return addressOf(this.live("web")[0]);
  }

  /** The data-path address to which other nodes send packets for the first task's address. */
  get location(): string | undefined {
    const peers = this.endpoints.table(NETWORK)?.delta("other", undefined)?.setPeers;
    return peers?.find(({ address }) => address === addressOf(this.first))?.vtep;
  }

  /** Updates to a version for n2, whose task then waits for the first one. */
  beginSlowUpdate(): void {
    this.lingering.add(this.first.id);
    this.service("web", this.spec("web:2", "n2"));
    this.run(10_000);
    assert.deepEqual(
      this.view.recordsWaiting().map((task) => [task.state, addressOf(task)]),
      [[TaskState.TASK_STATE_READY, addressOf(this.first)]],
    );
  }
}

describe("the address of a replica", () => {
  it("survives scaling to 0 and back", () => {
    const sim = new Replica();
    const spec = sim.spec("web:1", "n1");
    for (let i = 0; i < 2; i++) {
      sim.service("web", { ...spec, mode: { $case: "replicated", value: { replicas: 0 } } });
      sim.run(120_000, 5_000);
      assert.equal(sim.view.recordsOfService("web").length, 0);
      sim.service("web", spec);
      sim.run(10_000);
      assert.equal(sim.address, addressOf(sim.first));
    }
  });

  for (const order of ["stop-first", "start-first"])
    it(`survives crashes of a service that updates ${order}`, () => {
      const sim = new Replica(order);
      for (let i = 0; i < 3; i++) {
        sim.fail(sim.live("web")[0]!.id);
        sim.run(120_000, 5_000);
        assert.equal(sim.address, addressOf(sim.first));
      }
    });

  it("survives a stop-first update, and leads to the old task until that has stopped", () => {
    const sim = new Replica();
    sim.beginSlowUpdate();
    assert.equal(sim.location, "10.9.0.1");
    sim.lingering.clear();
    sim.run(10_000);
    assert.deepEqual([sim.address, sim.location], [addressOf(sim.first), "10.9.0.2"]);
    // it is still taken
    sim.service("other", aServiceSpec("other", 5, { task: aTaskSpec({ networks: [{ target: NETWORK }] }) }));
    sim.run(10_000);
    assert.equal(sim.live("other").length, 2);
    assert.ok(!sim.live("other").map(addressOf).includes(sim.address));
  });

  it("stays with the old task if its successor is cancelled", () => {
    const sim = new Replica();
    sim.beginSlowUpdate();
    const taskIds = sim.view.recordsWaiting().map(({ id }) => id);
    const state = TaskState.TASK_STATE_SHUTDOWN;
    sim.apply({ kind: { $case: "setDesiredState", value: { taskIds, state, cause: undefined } } });
    assert.equal(sim.location, "10.9.0.1");
  });

  it("changes in a start-first update", () => {
    const sim = new Replica("start-first");
    sim.service("web", sim.spec("web:2", "n1", "start-first"));
    sim.run(20_000);
    assert.notEqual(sim.address, addressOf(sim.first));
  });

  for (const [cause, happen] of [
    ["does not stop", () => {}],
    ["is lost with its node", (sim: Sim) => sim.kill("n1")],
  ] as const)
    it(`changes if the old task ${cause}`, () => {
      const sim = new Replica();
      sim.beginSlowUpdate();
      happen(sim);
      sim.run(120_000, 2_000);
      assert.ok(!isFinished(sim.view.record(sim.first.id)!));
      assert.notEqual(sim.address, addressOf(sim.first));
      assert.equal(sim.view.service("web")?.updateStatus?.state, "completed");
    });
});
