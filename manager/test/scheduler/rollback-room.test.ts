import assert from "node:assert/strict";
import { Cluster, service } from "../stacks/cluster.ts";
import { aServiceSpec, aTaskSpec } from "../support/specs.ts";

const GIB = 2 ** 30;
const reservations = (gib: number) => ({ reservations: { memoryBytes: gib * GIB } });
const container = { mounts: [{ type: "volume", source: "data", target: "/data" }] };
const update = { parallelism: 1, failureAction: "rollback" };
const db = (image: string, gib: number) =>
  service("db", image, { container, update, task: reservations(gib) });
const app = (image: string, gib: number) =>
  service("app", image, { update, task: reservations(gib), after: { db: "started" } });
const reservedBy = (sim: Cluster, key: string) =>
  sim.running(key).map(({ spec }) => spec.reservations!.memoryBytes / GIB);

/** One node of 8 GiB with these services, and a worker of another stack that waits for 4 GiB. */
function fullNode(...services: ReturnType<typeof service>[]): Cluster {
  const sim = new Cluster();
  for (const id of ["b", "c"]) sim.apply({ kind: { $case: "removeNode", value: id } });
  assert.equal(sim.up(services).state, "completed");
  sim.service("worker", aServiceSpec("worker", 1, { task: aTaskSpec(reservations(4)) }));
  sim.run(10_000);
  assert.equal(sim.live("worker").length, 0);
  return sim;
}

describe("a deployment that lowers a reservation", () => {
  it("finds the old room if a database's new version fails", () => {
    const sim = fullNode(db("db:1", 6));
    assert.notEqual(sim.up([db("broken:1", 3)]).state, "completed");
    assert.deepEqual([reservedBy(sim, "db"), sim.live("worker").length], [[6], 0]);
  });

  it("finds it if a later service fails, which rolls back one without data", () => {
    const cache = (image: string, gib: number) => service("db", image, { update, task: reservations(gib) });
    const sim = fullNode(cache("db:1", 6), app("app:1", 0.25));
    assert.notEqual(sim.up([cache("db:2", 3), app("broken:1", 0.25)]).state, "completed");
    assert.deepEqual([reservedBy(sim, "db"), sim.live("worker").length], [[6], 0]);
  });

  it("frees the difference once it has completed", () => {
    const sim = fullNode(db("db:1", 6));
    assert.equal(sim.up([db("db:2", 3)]).state, "completed");
    assert.deepEqual([reservedBy(sim, "db"), sim.live("worker").length], [[3], 1]);
  });

  it("can give the difference to another of its services at once", () => {
    const sim = fullNode(db("db:1", 6), app("app:1", 1));
    assert.equal(sim.up([db("db:2", 2), app("app:2", 5)]).state, "completed");
    assert.deepEqual([reservedBy(sim, "db"), reservedBy(sim, "app")], [[2], [5]]);
  });
});
