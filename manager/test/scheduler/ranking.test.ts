import assert from "node:assert/strict";
import { Availability, ServiceSpec, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { serviceChecks } from "../../src/features/operations/checklist/services.ts";
import { planMoves } from "../../src/orchestration/scheduler/mod.ts";
import { service } from "../stacks/cluster.ts";
import { ServiceCluster } from "../support/service-cluster.ts";
import { aNetwork, aPort, putNetwork } from "../support/specs.ts";

const { AVAILABILITY_ACTIVE: ACTIVE, AVAILABILITY_DRAIN: DRAIN } = Availability;
const MINUTE = 60_000;
const ZONED = { task: { placement: { spread: ["node.labels.zone"] } } };
const replicated = (replicas: number) => ({ mode: { $case: "replicated", value: { replicas } } as const });

/** Runs `deploy` while only node a is active. Afterwards b is active too. */
function onNodeA(deploy: (sim: ServiceCluster) => unknown): ServiceCluster {
  const sim = new ServiceCluster();
  sim.apply(putNetwork(aNetwork("ingress", "ingress", true)));
  for (const id of ["b", "c"]) sim.availability(id, DRAIN);
  deploy(sim);
  sim.availability("b", ACTIVE);
  return sim;
}

function pin(sim: ServiceCluster, name: string, node: string, replicas = 1): void {
  const task = { container: { image: name }, placement: { constraints: [`node.id==${node}`] } };
  sim.request("createService", { spec: ServiceSpec.fromPartial({ name, task, ...replicated(replicas) }) });
  sim.run(5_000);
}

const nodesOf = (tasks: { nodeId: string }[]): string =>
  tasks
    .map(({ nodeId }) => nodeId)
    .sort()
    .join("");
const slotsOf = (tasks: { slot: number }[]): number[] => tasks.map(({ slot }) => slot).sort();

describe("an update places replicas as those of a new service", () => {
  it("if the old ones run until a deployment has tested the new ones", () => {
    const web = (image: string) => [
      service("web", image, { ...replicated(4), endpoint: { ports: [aPort(80, 8080)] } }),
    ];
    const sim = onNodeA((each) => each.up(web("v1")));
    sim.up(web("v2"));
    assert.equal(nodesOf(sim.running("web")), "aabb");
  });

  it("if an earlier version has just failed on a node", () => {
    const sim = onNodeA((each) => each.create(2));
    sim.brokenNodes.set("b", TaskState.TASK_STATE_PREPARING);
    sim.setImage("v2");
    sim.brokenNodes.clear();
    sim.setImage("v3");
    assert.equal(nodesOf(sim.serving), "ab");
  });

  for (const order of ["stop-first", "start-first"])
    it(`with ${order}`, () => {
      const sim = onNodeA((each) => each.create(3, { update: { parallelism: 1, order } }));
      sim.availability("c", ACTIVE);
      sim.setImage("v2");
      assert.equal(nodesOf(sim.serving), "abc");
    });
});

describe("a scale-down", () => {
  it("keeps the replicas spread over zones", () => {
    const sim = new ServiceCluster();
    for (const [id, zone] of Object.entries({ a: "1", b: "1", c: "2" })) sim.labels(id, { zone });
    sim.availability("c", DRAIN);
    sim.create(2, ZONED).availability("c", ACTIVE);
    sim.scale(3);
    sim.scale(2);
    assert.match(nodesOf(sim.serving), /^[ab]c$/);
  });

  it("keeps the replicas that meet an affinity", () => {
    const sim = new ServiceCluster();
    pin(sim, "cache", "a");
    sim.create(3, { labels: { "creel.affinity.near": "cache" }, task: { placement: { maxReplicas: 1 } } });
    sim.fail(sim.serving.find(({ nodeId }) => nodeId === "a")!.id);
    sim.run(1_000);
    sim.scale(2);
    sim.scale(3);
    sim.update({ labels: { "creel.affinity.away": "cache" } });
    sim.scale(2);
    assert.equal(nodesOf(sim.serving), "bc");
  });

  it("removes the highest numbers among equally placed replicas", () => {
    const sim = new ServiceCluster().create(3);
    pin(sim, "other", sim.serving.find(({ slot }) => slot === 1)!.nodeId, 5);
    sim.scale(2);
    assert.deepEqual(slotsOf(sim.serving), [1, 2]);
  });

  describe("in a stack of creel up", () => {
    const web = (replicas: number) => [service("web", "v1", replicated(replicas))];
    /** Replicas 1 and 2 are on node a, and 3 is on b. */
    function uneven(): ServiceCluster {
      const sim = onNodeA((each) => each.up(web(2)));
      sim.up(web(3));
      sim.run(60 * MINUTE, MINUTE);
      return sim;
    }

    it("removes the highest numbers, and the rest spread later without downtime", () => {
      const sim = uneven();
      sim.up(web(2));
      assert.deepEqual([slotsOf(sim.running("web")), nodesOf(sim.running("web"))], [[1, 2], "aa"]);
      sim.onApply = () => assert.ok(sim.running("web").length >= 2);
      sim.run(6 * MINUTE, 2_000);
      assert.deepEqual([slotsOf(sim.running("web")), nodesOf(sim.running("web"))], [[1, 2], "ab"]);
    });

    it("is followed by the spreading under a new leader too", () => {
      const sim = uneven();
      sim.up(web(2));
      sim.changeLeader();
      sim.run(6 * MINUTE, 2_000);
      assert.equal(nodesOf(sim.running("web")), "ab");
    });

    it("removes a replica that does not serve first", () => {
      const sim = uneven();
      sim.brokenNodes.set("a", TaskState.TASK_STATE_STARTING).set("b", TaskState.TASK_STATE_STARTING);
      sim.fail(sim.running("web").find(({ slot }) => slot === 1)!.id);
      sim.up(web(2));
      assert.deepEqual(slotsOf(sim.running("web")), [2, 3]);
    });
  });
});

describe("a rebalance", () => {
  it("moves a replica to a node that meets its affinity", () => {
    const sim = onNodeA((each) => each.create(1, { labels: { "creel.affinity.near": "cache" } }));
    pin(sim, "cache", "b");
    assert.deepEqual(
      planMoves(sim.view, 10, sim.now).map(({ toNodeId }) => toNodeId),
      ["b"],
    );
  });

  it("spreads replicas within a zone, although another zone ties with it", () => {
    const sim = onNodeA((each) => {
      for (const [id, zone] of Object.entries({ a: "2", b: "2", c: "1" })) each.labels(id, { zone });
      each.create(2, ZONED).availability("c", ACTIVE);
      each.scale(3);
    });
    pin(sim, "other", "b", 9);
    assert.deepEqual(
      planMoves(sim.view, 10, sim.now).map(({ toNodeId }) => toNodeId),
      ["b"],
    );
  });
});

describe("replicas that are all on one node", () => {
  const isRisk = (sim: ServiceCluster) => serviceChecks(sim.view).some(({ Kind }) => Kind === "one-node");

  it("are a risk until they are spread", () => {
    const sim = onNodeA((each) => each.create(2));
    assert.ok(isRisk(sim));
    sim.request("restartService", sim.web.id);
    sim.run(MINUTE);
    assert.ok(!isRisk(sim));
  });

  const reasons = {
    data: { task: { container: { mounts: [{ type: "volume", source: "data", target: "/data" }] } } },
    "an affinity": { labels: { "creel.affinity.near": "cache" } },
    "a constraint": { task: { placement: { constraints: ["node.id==a"] } } },
    "an accepted risk": { labels: { "creel.accept-risks": "one-node" } },
  };
  for (const [title, spec] of Object.entries(reasons))
    it(`are no risk with ${title}`, () => assert.ok(!isRisk(onNodeA((each) => each.create(2, spec)))));

  it("are no risk if no other node is available", () => {
    const sim = onNodeA((each) => each.create(2));
    sim.availability("b", DRAIN);
    assert.ok(!isRisk(sim));
  });
});
