import assert from "node:assert/strict";
import { Availability, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { isFinished } from "../../src/state/store/mod.ts";
import { service } from "../stacks/cluster.ts";
import { ServiceCluster } from "../support/service-cluster.ts";
import { aPort } from "../support/specs.ts";

const GIB = 2 ** 30;
const HOST_PORT = { endpoint: { ports: [aPort(80, 80, "host")] } };
const GPU = { task: { reservations: { generic: { gpu: 1 } } } };

/** Each node has one named GPU. The image `typo` does not exist, and `crashes` exits at once. */
function cluster(): ServiceCluster {
  const sim = new ServiceCluster();
  sim.broken.set("typo", TaskState.TASK_STATE_PREPARING).set("crashes", TaskState.TASK_STATE_STARTING);
  for (const { id, status, description } of sim.view.nodes()) {
    const resources = { ...description!.resources!, named: { gpu: { names: ["g1"] } } };
    sim.setNode(id, status, { ...description!, resources });
  }
  return sim;
}

/** Fails as soon as two tasks that have started share a node. */
function forbidOverlap(sim: ServiceCluster): void {
  sim.onApply = (view) => {
    const started = [...view.records()].filter((t) => t.state > TaskState.TASK_STATE_READY && !isFinished(t));
    assert.equal(new Set(started.map(({ nodeId }) => nodeId)).size, started.length);
  };
}

describe("a successor that lacks only what its predecessor holds", () => {
  const cases = {
    "a host port": HOST_PORT,
    "reserved memory": { task: { reservations: { memoryBytes: 5 * GIB } } },
    "a named resource": GPU,
    "the node's only replica": { task: { placement: { maxReplicas: 1 } } },
    "the host port of a global service": { ...HOST_PORT, mode: { $case: "global", value: {} } as const },
  };
  for (const [title, spec] of Object.entries(cases))
    it(`is prepared before the old task stops: ${title}`, () => {
      const sim = cluster().create(3, spec);
      const { ids } = sim;
      forbidOverlap(sim);
      sim.setImage("typo");
      assert.deepEqual([sim.state, sim.ids], ["paused: v1 v1 v1", ids]);
      sim.update({ task: { container: { image: "v2" } }, update: { parallelism: 2 } });
      assert.equal(sim.state, "completed: v2 v2 v2");
    });

  it("gets its node once a start-first update is changed to stop-first", () => {
    const sim = cluster().create(3, { ...HOST_PORT, update: { parallelism: 1, order: "start-first" } });
    forbidOverlap(sim);
    sim.setImage("v2");
    assert.equal(sim.state, "updating: v1 v1 v1");
    sim.update({ update: { parallelism: 1, order: "stop-first" } });
    assert.equal(sim.state, "completed: v2 v2 v2");
  });

  it("keeps the named resource when its predecessor has ended", () => {
    const sim = cluster();
    const { status, description } = sim.view.node("a")!;
    const resources = { ...description!.resources!, named: { gpu: { names: ["g1", "g2"] } } };
    sim.setNode("a", status, { ...description!, resources });
    sim.create(2, { task: { ...GPU.task, placement: { constraints: ["node.id==a"] } } });
    sim.setImage("v2");
    sim.scale(1);
    sim.scale(2);
    const names = sim.serving.flatMap(({ genericResources }) => genericResources[0]?.names);
    assert.deepEqual(names.sort(), ["g1", "g2"]);
  });

  it("is prepared first in a deployment that has no capacity for both versions", () => {
    const sim = cluster();
    const task = { reservations: { memoryBytes: 5 * GIB }, placement: { constraints: ["node.id==a"] } };
    const labels = { "com.docker.stack.namespace": "s", "creel.role": "server" };
    const web = (image: string) => [
      service("web", image, { task, labels, update: { parallelism: 1, order: "start-first" } }),
    ];
    sim.up(web("v1"));
    const before = sim.running("web").map(({ id }) => id);
    forbidOverlap(sim);
    assert.equal(sim.up(web("typo")).state, "failed");
    assert.deepEqual(
      sim.running("web").map(({ id }) => id),
      before,
    );
    assert.deepEqual([sim.up(web("v2")).state, sim.images("web")], ["completed", "v2"]);
  });
});

describe("a successor that no node can run", () => {
  it("leaves the old tasks running, and replaces them one at a time once a node can", () => {
    const sim = cluster().create(3);
    const { ids } = sim;
    sim.update({ task: { container: { image: "v2" }, placement: { constraints: ["node.labels.new==1"] } } });
    assert.deepEqual(sim.ids, ids);
    sim.onApply = () => assert.ok(sim.serving.length >= 2);
    sim.labels("a", { new: "1" });
    sim.run(60_000);
    assert.equal(sim.state, "completed: v2 v2 v2");
  });

  it("gets the host port of another service that waits for this one's", () => {
    const sim = cluster();
    for (const id of ["b", "c"]) sim.availability(id, Availability.AVAILABILITY_DRAIN);
    const stack = (...ports: number[]) =>
      ports.map((port, i) => service(`p${i}`, "v1", { endpoint: { ports: [aPort(80, port, "host")] } }));
    sim.up(stack(80, 81));
    for (const { spec } of stack(81, 80)) {
      const { id, meta } = sim.view.serviceByName(spec.name)!;
      sim.request("updateService", { id, version: meta?.version, spec });
    }
    sim.run(60_000);
    const portOf = (key: string) => sim.running(key)[0]?.group.ports[0]?.publishedPort;
    assert.deepEqual([portOf("p0"), portOf("p1")], [81, 80]);
  });
});

describe("a failed update", () => {
  const VOLUME = { task: { container: { mounts: [{ type: "volume", source: "data", target: "/data" }] } } };
  const outcomes = [
    ["rolls back if the only replica is down", 1, {}, "rollback_completed: v1"],
    ["rolls back if all replicas are down", 2, { update: { parallelism: 0 } }, "rollback_completed: v1 v1"],
    ["pauses while another replica serves", 2, {}, "paused: v1"],
    ["rolls back if a host port is down on one node", 2, HOST_PORT, "rollback_completed: v1 v1"],
    ["pauses if the service has data", 1, VOLUME, "paused: "],
    ["goes on with the action continue", 1, { update: { failureAction: "continue" } }, "completed: "],
  ] as const;
  for (const [title, replicas, spec, state] of outcomes)
    it(title, () => {
      const sim = cluster().create(replicas, structuredClone(spec) as never);
      sim.setImage("crashes");
      assert.equal(sim.state, state);
    });

  it("rolls back although other new tasks have not crashed yet, and without a task history", () => {
    const sim = cluster();
    sim.cluster(0);
    sim.create(2, { update: { parallelism: 0 } }).setImage("v2", 0);
    sim.runUntil(() => sim.state === "updating: v2 v2");
    sim.fail(sim.ids[0]!);
    sim.run(60_000);
    assert.equal(sim.state, "rollback_completed: v1 v1");
  });

  it("pauses if the service was down before", () => {
    const sim = cluster().create(1, { task: { container: { image: "crashes" } } });
    sim.broken.set("crashes:2", TaskState.TASK_STATE_STARTING);
    sim.setImage("crashes:2");
    assert.equal(sim.state, "paused: ");
  });

  it("that follows another one rolls back to the version that served", () => {
    const sim = cluster().create(1);
    sim.setImage("typo");
    sim.setImage("crashes");
    assert.equal(sim.state, "rollback_completed: v1");
  });

  it("that follows another one begins with the replica that is down", () => {
    const sim = cluster().create(2);
    sim.broken.set("crashes:2", TaskState.TASK_STATE_STARTING);
    sim.fail(sim.serving.find(({ slot }) => slot === 2)!.id);
    sim.setImage("crashes");
    const { ids } = sim;
    sim.setImage("crashes:2");
    assert.deepEqual([sim.state, sim.ids], ["paused: v1", ids]);
  });
});
