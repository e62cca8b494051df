import assert from "node:assert/strict";
import { CanaryCluster, holding, shop } from "./canary-cluster.ts";
import { service } from "./cluster.ts";

describe("the commands during a canary", () => {
  it("only change the share, if the same release is deployed again", async () => {
    const sim = await holding({}, 30);
    const [{ id }, migrations] = [sim.split!, sim.tasks("migrate").map((task) => task.id)];
    for (const canaryPercent of [30, 75]) assert.equal(sim.start(shop(2), { canaryPercent }).id, "s/2");
    await sim.probeUntil(() => sim.split?.percent === 75);
    assert.deepEqual(
      [sim.versions, sim.split?.id, sim.tasks("migrate").map((task) => task.id)],
      ["4 web:1, 3 web:2", id, migrations],
    );
  });

  it("roll it back without a job or a question, and keep manual scaling", async () => {
    const web = { container: { secrets: [{ name: "s_key", file: { name: "key" } }] } };
    const sim = new CanaryCluster(undefined);
    await sim.deploy(shop(1, web), { key: "one" });
    await sim.hold(shop(2, web), 10, { key: "two" });
    sim.scale(6);
    const migrations = sim.tasks("migrate").map(({ id }) => id);
    assert.equal(sim.start(undefined).id, "s/2");
    await sim.probeFor(60_000);
    assert.deepEqual(
      [sim.last.number, sim.last.undone, sim.versions, sim.tasks("migrate").map(({ id }) => id)],
      [2, true, "6 web:1", migrations],
    );
  });

  for (const [declared, expected] of [
    [1, 2],
    [3, 3],
  ] as const)
    it(`give a waiting service that was scaled from 1 to 2 replicas ${expected}, if the release has ${declared}`, async () => {
      const sim = new CanaryCluster(shop(1));
      const mode = { $case: "replicated", value: { replicas: declared } } as const;
      await sim.hold([...shop(2).slice(0, 2), service("worker", "worker:2", { mode })]);
      sim.scale(2, "worker");
      sim.promote();
      const { error, warnings } = await sim.finish();
      assert.deepEqual([error, sim.images("worker")], ["", Array(expected).fill("worker:2").join(" ")]);
      assert.equal(/s_worker was scaled to 2/.test(warnings.join()), declared === 3);
    });

  it("can repeat the promotion of a numbered deployment, until that is rolled back", async () => {
    const sim = await holding();
    sim.promote(undefined, 2);
    sim.promote(undefined, 2);
    assert.equal((await sim.finish()).state, "completed");
    sim.promote(undefined, 2);
    assert.throws(() => sim.promote(), /has no canary/);
    await sim.deploy(undefined);
    assert.throws(() => sim.promote(undefined, 2), /deployment 2 .* rolled back by deployment 3/);
  });

  it("say why a numbered canary has ended", async () => {
    const sim = await holding();
    await sim.hold(shop(3));
    assert.throws(() => sim.promote(undefined, 2), /replaced by deployment 3/);
    sim.start(undefined);
    assert.throws(() => sim.promote(undefined, 3), /deployment 3 .* cancelled/);
  });
});
