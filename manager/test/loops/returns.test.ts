import assert from "node:assert/strict";
import { Availability, NodeState, type ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { adoptVolume } from "../../src/features/data/volumes/requests.ts";
import { isFinished, isWanted } from "../../src/state/store/mod.ts";
import { Sim } from "../support/sim.ts";
import { aServiceSpec, aTaskSpec } from "../support/specs.ts";

const mounts = [{ type: "volume", source: "data", target: "/data" }];
const database = (image = "db:1") =>
  aServiceSpec("app", 1, { task: aTaskSpec({ container: { image, mounts } }) });

/** A cluster in which `app` has begun on n1, before n2 joined. */
function cluster(spec: ServiceSpec): Sim {
  const sim = new Sim();
  sim.cluster();
  sim.nodes("n1");
  sim.service("app", spec);
  sim.run(5_000);
  sim.nodes("n2");
  sim.run(5_000);
  return sim;
}

const wanted = (sim: Sim) => sim.view.recordsOfService("app").filter(isWanted);

/** As the dispatcher does for a node whose containers all still run. */
function comeBack(sim: Sim, id: string): void {
  const taskIds = sim.view.recordsOnNode(id).flatMap((task) => (isFinished(task) ? [] : task.id));
  const state = NodeState.NODE_STATE_UNKNOWN;
  sim.setNode(id, { state, message: "", addr: "", since: sim.now, survivors: { taskIds } });
  sim.run(1_000);
  assert.equal(sim.view.node(id)?.status?.survivors, undefined, "the node would wait for ever");
  sim.revive(id);
  sim.run(10_000);
}

/** Whether the task of `app` on n1 is still the only one of its slot there after n1 was down. */
function goesOn(sim: Sim, meanwhile: (sim: Sim) => void = () => sim.run(60_000)): boolean {
  const before = wanted(sim).filter(({ nodeId }) => nodeId === "n1");
  const count = wanted(sim).length;
  assert.ok(before.length > 0);
  sim.kill("n1");
  meanwhile(sim);
  comeBack(sim, "n1");
  assert.ok(wanted(sim).length <= count, "a slot has two tasks");
  return before.every(({ id }) => sim.live("app").some((task) => task.id === id));
}

describe("a task whose node reconnects", () => {
  const pinned = aTaskSpec({ placement: { constraints: ["node.id==n1"] } });
  const job = { $case: "replicatedJob", value: { maxConcurrent: 1, totalCompletions: 1 } } as const;
  const kept: [string, ServiceSpec][] = [
    ["has its data there", database()],
    ["suits no other node", aServiceSpec("app", 2, { task: pinned })],
    ["is of a global service", aServiceSpec("app", 1, { mode: { $case: "global", value: {} } })],
    ["is of a job that suits no other node", aServiceSpec("app", 1, { task: pinned, mode: job })],
  ];
  for (const [what, spec] of kept) it(`keeps running if it ${what}`, () => assert.ok(goesOn(cluster(spec))));

  it("keeps running if the node reconnects before the loops have replaced it", () => {
    assert.ok(goesOn(cluster(database()), () => {}));
    assert.ok(goesOn(cluster(database()), (sim) => sim.settle()));
  });

  it("keeps running in a slot that follows a gap in the slot numbers", () => {
    const spec = (replicas: number) =>
      aServiceSpec("app", replicas, { task: aTaskSpec({ placement: { maxReplicas: 1 } }) });
    const sim = cluster(spec(2));
    // slot 1 is on n1 and does not run, so it is the one to go
    sim.fail(wanted(sim).find(({ slot }) => slot === 1)?.id ?? "");
    sim.run(1_000);
    sim.service("app", spec(1));
    sim.availability("n1", Availability.AVAILABILITY_PAUSE);
    sim.run(10_000);
    const before = sim.live("app").map(({ id, slot }) => [id, slot]);
    assert.equal(before[0]?.[1], 2);
    sim.kill("n2");
    sim.run(10_000);
    comeBack(sim, "n2");
    assert.deepEqual(
      sim.live("app").map(({ id, slot }) => [id, slot]),
      before,
    );
  });

  const reasons: [string, (sim: Sim) => void][] = [
    ["its service was updated", (sim) => sim.service("app", database("db:2"))],
    [
      "its service was scaled to 0",
      (sim) => sim.service("app", { ...database(), mode: { $case: "replicated", value: { replicas: 0 } } }),
    ],
    ["the node was drained", (sim) => sim.availability("n1", Availability.AVAILABILITY_DRAIN)],
    [
      "the volume of another node was adopted, where nothing runs yet",
      (sim) => {
        sim.availability("n2", Availability.AVAILABILITY_PAUSE);
        sim.apply(...adoptVolume({ name: "data", nodeId: "n2" }, { view: sim.view } as never).actions);
      },
    ],
  ];
  for (const [what, change] of reasons) {
    it(`stops if ${what}`, () => {
      const meanwhile = (sim: Sim) => {
        sim.run(10_000);
        change(sim);
        sim.run(10_000);
      };
      assert.ok(!goesOn(cluster(database()), meanwhile));
    });
  }

  it("stops if another node has its slot", () => assert.ok(!goesOn(cluster(aServiceSpec("app", 1)))));
});
