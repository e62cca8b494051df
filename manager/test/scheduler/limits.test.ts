import assert from "node:assert/strict";
import { NodeLimits, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { putCluster } from "../../src/orchestration/loops/actions.ts";
import { planMoves, unenforcedInTasks } from "../../src/orchestration/scheduler/mod.ts";
import { ServiceCluster } from "../support/service-cluster.ts";

const MIB = 2 ** 20;

/** The nodes a, b and c; those that are not named report nothing. */
function clusterWith(limits: Record<string, Partial<NodeLimits>>): ServiceCluster {
  const sim = new ServiceCluster();
  const cluster = sim.view.cluster();
  sim.apply(putCluster({ ...cluster, spec: { ...cluster.spec!, allowHostAccess: true } }));
  for (const [id, each] of Object.entries(limits)) {
    const { status, description } = sim.view.node(id)!;
    const resources = { ...description!.resources!, limits: NodeLimits.fromPartial(each) };
    sim.setNode(id, status, { ...description!, resources });
  }
  return sim;
}

const everywhere = (limits: Partial<NodeLimits>) => clusterWith({ a: limits, b: limits, c: limits });
const nodesOf = (sim: ServiceCluster) =>
  sim.serving
    .map(({ nodeId }) => nodeId)
    .sort()
    .join("");

describe("a task that an engine would refuse", () => {
  const small = { cpus: "0-1,4", memoryNodes: "0", runtimes: ["creel"] };
  const cases = [
    [
      { container: { runOptions: { cpusetCpus: "1-4" } } },
      "needs the CPUs 1-4 (cpuset), and the node has 0-1,4",
    ],
    [{ container: { cpusetMems: "1" } }, "needs the memory nodes 1 (cpuset_mems), and the node has 0"],
    [{ container: { runOptions: { runtime: "runsc" } } }, "needs the runtime runsc"],
    [{ limits: { memory: 5 * MIB } }, "needs a memory limit and reservation of at least 6 MiB"],
    [
      { limits: { memory: 64 * MIB }, container: { runOptions: { memorySwap: 32 * MIB } } },
      "needs a memory limit of at most its memswap_limit",
    ],
    [
      { limits: { memory: 64 * MIB }, container: { runOptions: { memoryReservation: 65 * MIB } } },
      "needs a memory limit of at least its mem_reservation",
    ],
  ] as const;
  for (const [task, text] of cases)
    it(`waits, and says that it ${text}`, () => {
      const sim = everywhere(small).create(1, { task });
      assert.deepEqual(
        sim.view.recordsInState(TaskState.TASK_STATE_PENDING).map(({ err }) => err),
        [`no suitable node (unsupported limits or runtime on 3 nodes): it ${text}`],
      );
    });

  it("runs on the nodes that have what it needs, and on those that report nothing", () => {
    const sim = clusterWith({ a: small, b: { cpus: "0-7", runtimes: ["creel", "runsc"] } });
    sim.create(4, { task: { container: { runOptions: { cpusetCpus: "0,2-3", runtime: "runsc" } } } });
    assert.equal(nodesOf(sim), "bbcc");
  });

  it("is none whose CPU limit is above the node's CPUs, or whose limits are at their bounds", () => {
    const runOptions = { cpusetCpus: "4,0-1", memorySwap: 6 * MIB, memoryReservation: 6 * MIB };
    const task = { limits: { nanoCpus: 64e9, memory: 6 * MIB }, container: { runOptions } };
    assert.equal(nodesOf(everywhere(small).create(3, { task })), "abc");
  });
});

describe("a node that cannot enforce a limit", () => {
  const NO_MEMORY = { unenforced: ["memory"] };
  const limited = { limits: { memory: 64 * MIB } };

  it("gets no task with that limit while others have room, also not from a rebalance", () => {
    for (const placement of [{}, { spread: ["node.labels.zone"] }]) {
      const sim = clusterWith({ c: NO_MEMORY });
      sim.labels("c", { zone: "own" });
      sim.create(4, { task: { ...limited, placement } });
      assert.deepEqual(
        [nodesOf(sim), planMoves(sim.view, 10, sim.now), unenforcedInTasks(sim.view).size],
        ["aabb", [], 0],
      );
    }
  });

  it("gets tasks with other limits", () => {
    assert.equal(
      nodesOf(clusterWith({ c: NO_MEMORY }).create(3, { task: { limits: { nanoCpus: 1e9 } } })),
      "abc",
    );
  });

  it("runs the tasks that fit nowhere else, which is reported", () => {
    const sim = clusterWith({ c: NO_MEMORY }).create(3, {
      task: { ...limited, placement: { maxReplicas: 1 } },
    });
    assert.equal(nodesOf(sim), "abc");
    assert.match(
      `${unenforcedInTasks(sim.view).get(sim.web.id)}`,
      /^service web runs without its memory limit on host-c,/,
    );
  });
});
