import assert from "node:assert/strict";
import { isWanted } from "../../src/state/store/mod.ts";
import { ServiceCluster } from "../support/service-cluster.ts";

const NEW_NODES = { placement: { constraints: ["node.labels.new==1"] } };

describe("successors that get a node at the same moment", () => {
  /** Returns for each old task when it was told to stop, and the most replicas that were down at once. */
  function replace(update: object): { stops: number[]; down: number; sim: ServiceCluster } {
    const sim = new ServiceCluster().create(3, { update });
    const old = sim.ids;
    sim.update({ task: { container: { image: "v2" }, ...NEW_NODES } }, 120_000);
    const result = { stops: [] as number[], down: 0, sim };
    sim.onApply = (view) => {
      const stopped = old.map((id) => view.record(id)).filter((task) => !task || !isWanted(task));
      while (result.stops.length < stopped.length) result.stops.push(sim.now);
      result.down = Math.max(result.down, 3 - sim.serving.length);
    };
    sim.labels("a", { new: "1" });
    sim.run(120_000);
    assert.equal(sim.state, "completed: v2 v2 v2");
    return result;
  }

  it("keep the update's delay between the replicas", () => {
    const { stops, down, sim } = replace({ parallelism: 1, delay: 20_000 });
    const starts = sim.serving.map(({ runningSince }) => runningSince).sort();
    assert.deepEqual([stops.slice(1), down], [starts.slice(0, 2).map((time) => time + 20_000), 1]);
  });

  it("replace the old tasks without that delay if they start first, since nothing is interrupted", () => {
    const { stops, down } = replace({ parallelism: 1, delay: 20_000, order: "start-first" });
    assert.deepEqual([new Set(stops).size, down], [1, 0]);
  });
});

describe("an update of tasks that have no node", () => {
  it("gives them up at once, although their successors have none either", () => {
    const sim = new ServiceCluster().create(1, { task: NEW_NODES });
    sim.setImage("v2");
    const wanted = sim.view.recordsOfService(sim.web.id).filter(isWanted);
    assert.deepEqual(
      wanted.map(({ spec }) => spec.container.image),
      ["v2"],
    );
  });
});
