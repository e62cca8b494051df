import assert from "node:assert/strict";
import { TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { Preview } from "@creel/shared/gen/cluster/v1/previews.ts";
import { write } from "@creel/shared/kind";
import { DEFAULT_LIFETIME_MS, PREVIEWS } from "@creel/shared/kinds/previews";
import { WAKE_LEASES } from "@creel/shared/kinds/sleep";
import { unlessLeased } from "../../src/features/services/sleep/leases.ts";
import {
  deployed,
  follower,
  IDLE_MS,
  type Labels,
  labelled,
  site,
  sleeping,
} from "../scaling/sleeping-stack.ts";
import { service } from "../stacks/cluster.ts";
import type { SleepingCluster } from "./sleeping-cluster.ts";

/** Repeats something for several idle times, during which no task may stop. */
async function keepUsing(sim: SleepingCluster, use: () => unknown): Promise<void> {
  sim.log.length = 0;
  for (let i = 0; i < 12; i++) {
    use();
    await sim.pass(IDLE_MS / 4);
  }
  assert.deepEqual(
    sim.log.filter((line) => line.endsWith("stops")),
    [],
  );
}

describe("a command in a sleeping service", () => {
  it("wakes it, and keeps it awake until its client is gone", async () => {
    const sim = await sleeping(follower("db", "web"), site("web"));
    await keepUsing(sim, () => sim.request("wakeService", sim.id("db")));
    assert.deepEqual([sim.phase("db"), sim.phase("web")], ["awake", "asleep"]);
    await sim.asleep("db");
    assert.equal(sim.view.of(WAKE_LEASES).size, 0);
  });

  it("cancels a sleep that was decided just before it", async () => {
    const sim = await deployed(site("web"));
    sim.request("wakeService", sim.id("web"));
    assert.equal(sim.apply(write([unlessLeased(sim.id("web"))])).refusals.length, 1);
  });

  it("wakes the site of a one-off task first, and no other", async () => {
    const sim = await sleeping(site("web"), site("admin"));
    const { spec } = service("once", "web:1", { job: true, ...labelled({ "creel.run": "web" }) });
    sim.request("createService", { spec });
    await sim.pass(3 * IDLE_MS);
    assert.deepEqual(sim.log, ["web starts", "web runs", "once starts", "once runs"]);
  });
});

for (const [title, labels] of Object.entries<Labels>({ without: {}, with: { "creel.scale.with": "web" } }))
  describe(`a preview ${title} depends_on between its sites`, () => {
    const ALL = ["web", "api", "db"];
    const phases = (sim: SleepingCluster): string => [...new Set(ALL.map((key) => sim.phase(key)))].join();
    async function preview(): Promise<SleepingCluster> {
      const sim = await deployed(site("web"), site("api", "api:1", labels), follower("db", "api"));
      const record = Preview.fromPartial({
        id: "s",
        state: "active",
        renewedAt: sim.now,
        lifetime: DEFAULT_LIFETIME_MS,
      });
      sim.apply(write([PREVIEWS.put(record)]));
      return sim;
    }

    it("stays awake while one site has visitors, and then sleeps", async () => {
      const sim = await preview();
      for (const key of ["web", "api"]) await keepUsing(sim, () => assert.equal(sim.visit(key), "served"));
      await sim.asleep(...ALL);
      await sim.pass(IDLE_MS);
      assert.equal(phases(sim), "asleep");
    });

    it("runs all its services before it serves the first visitor", async () => {
      const sim = await preview();
      await sim.asleep(...ALL);
      sim.log.length = 0;
      await sim.until("web serves", () => sim.visit("web") === "served");
      assert.deepEqual(sim.log.filter((line) => line.endsWith("runs")).sort(), [
        "api runs",
        "db runs",
        "web runs",
      ]);
    });

    it("wakes for a command in its database", async () => {
      const sim = await preview();
      await sim.asleep(...ALL);
      await keepUsing(sim, () => sim.request("wakeService", sim.id("db")));
      assert.equal(phases(sim), "awake");
      await sim.asleep(...ALL);
    });

    for (const broken of [["web"], ["web", "api"]])
      it(`stops retrying if ${broken.join(" and ")} cannot start`, async () => {
        const sim = await preview();
        await sim.asleep(...ALL);
        for (const key of broken) sim.broken.set(`${key}:1`, TaskState.TASK_STATE_STARTING);
        sim.visit("api");
        await sim.until("web fails", () => sim.phase("web") === "failed");
        await sim.asleep(...ALL);
        sim.log.length = 0;
        await sim.pass(6 * IDLE_MS);
        assert.deepEqual(sim.log, []);
      });
  });
