import assert from "node:assert/strict";
import { putCluster } from "../../src/orchestration/loops/actions.ts";
import { Cluster, service } from "../stacks/cluster.ts";
import { ServiceCluster } from "../support/service-cluster.ts";

const MIB = 2 ** 20;
const LIMITS = { memory: 256 * MIB, nanoCpus: 1e9, pidsLimit: 100 };
const MORE = { ...LIMITS, memory: 512 * MIB };
const DATA = { mounts: [{ type: "volume", source: "s_data", target: "/data" }] };
const NOTE = /gets its new limits without a restart/;

/** Whether the update keeps the task. The response must say so exactly then, and the task must have the new limits. */
function keepsTask(
  before: object,
  after: { limits?: object; [key: string]: unknown },
  sim = new ServiceCluster(),
): boolean {
  const { ids } = sim.create(1, { task: { container: DATA, limits: LIMITS, ...before } });
  const warnings: string[] = [];
  const request = sim.request.bind(sim);
  sim.request = (kind, value) => {
    const proposal = request(kind, value);
    warnings.push(...proposal.warnings);
    return proposal;
  };
  sim.update({ task: after });
  assert.deepEqual(
    sim.serving.map(({ spec }) => spec.limits),
    [sim.web.spec.task.limits],
  );
  const isKept = `${sim.ids}` === `${ids}`;
  assert.equal(NOTE.test(`${warnings}`), isKept);
  return isKept;
}

describe("an update of limits", () => {
  const swap = (mib: number) => ({ container: { ...DATA, runOptions: { memorySwap: mib * MIB } } });
  const cases: [string, boolean, Parameters<typeof keepsTask>[1], object?][] = [
    ["raises the memory limit", true, { limits: MORE }],
    ["raises it with the swap limit", true, { limits: MORE, ...swap(512) }, swap(256)],
    ["raises the process limit", true, { limits: { ...LIMITS, pidsLimit: 200 } }],
    ["lifts the process limit", true, { limits: { ...LIMITS, pidsLimit: -1 } }],
    ["lowers the CPU limit", true, { limits: { ...LIMITS, nanoCpus: 5e8 } }],
    ["removes the CPU limit", true, { limits: { ...LIMITS, nanoCpus: 0 } }],
    ["lowers the memory limit", false, { limits: { ...LIMITS, memory: 128 * MIB } }],
    ["sets a first memory limit", false, { limits: LIMITS }, { limits: { ...LIMITS, memory: 0 } }],
    ["removes the memory limit", false, { limits: { ...LIMITS, memory: 0 } }],
    ["leaves the process limit to the node", false, { limits: { ...LIMITS, pidsLimit: 0 } }],
    ["is forced", false, { limits: MORE, forceUpdate: 1 }],
    ["changes a variable too", false, { limits: MORE, container: { env: ["A=1"] } }],
    ["changes the reservation too", false, { limits: MORE, reservations: { memoryBytes: 64 * MIB } }],
    ["is of a task without data", false, { limits: MORE }, { container: {} }],
  ];
  for (const [what, isKept, after, before = {}] of cases)
    it(`${isKept ? "keeps" : "replaces"} the task if it ${what}`, () =>
      assert.equal(keepsTask(before, after), isKept));

  it("replaces the task until all nodes can change limits", () => {
    const sim = new ServiceCluster();
    const { status, description } = sim.view.node("a")!;
    sim.setNode("a", status, { ...description!, featureLevel: 7 });
    sim.apply(putCluster({ ...sim.view.cluster(), featureLevel: 7 }));
    assert.equal(keepsTask({}, { limits: MORE }, sim), false);
  });

  it("by a deployment restarts neither the database nor its dependents, and runs no job again", () => {
    const sim = new Cluster();
    const stack = (limits: object) => [
      service("migrate", "migrate:1", { job: true }),
      service("db", "db:1", { container: DATA, task: { limits }, after: { migrate: "completed" } }),
      { ...service("web", "v1"), dependsOn: [{ service: "s_db", condition: "started", restart: true }] },
    ];
    sim.up(stack(LIMITS));
    const ids = () => [...sim.view.records()].map(({ id }) => id);
    const before = ids();
    const { state, warnings } = sim.up(stack(MORE));
    assert.deepEqual(
      [state, ids(), sim.running("db")[0]?.spec.limits?.memory],
      ["completed", before, MORE.memory],
    );
    assert.match(`${warnings}`, NOTE);
  });
});
