import assert from "node:assert/strict";
import { service } from "./cluster.ts";
import { ProbedCluster, site } from "./probed-cluster.ts";

const web = (version: number) =>
  site("web", `web:${version}`, { update: { parallelism: 1, order: "stop-first" } });

/** Deploys a second version whose responses depend on its uptime. Resolves with the outcome and the uptime at that point. */
async function release(
  statusAt: (ms: number) => number,
  withDatabase = false,
  runAt = (ids: string[], _ms: number): string[] | undefined => ids,
): Promise<[string, number]> {
  const stack = (version: number) => [
    web(version),
    ...(withDatabase ? [service("db", `db:${version}`)] : []),
  ];
  const sim = new ProbedCluster(stack(1));
  let since = Number.POSITIVE_INFINITY;
  sim.respond = (image, _check, task) => {
    if (image !== "web:2") return 200;
    since = task.runningSince;
    return statusAt(sim.now - since);
  };
  sim.runningTasks = (ids) => runAt(ids, sim.now - since);
  const { state, endedAt } = await sim.deploy(stack(2));
  return [state, endedAt - since];
}

describe("the errors of a version that cannot run beside the old one", () => {
  it("fail it within seconds if it has never responded successfully", async () => {
    const [state, ms] = await release(() => 500);
    assert.equal(state, "failed");
    assert.ok(ms < 4_000, `${ms} ms`);
  });

  it("are tolerated for a while if its database is starting too, or becomes unavailable later", async () => {
    assert.equal((await release((ms) => (ms < 6_000 ? 500 : 200), true))[0], "completed");
    assert.equal((await release((ms) => (ms > 5_000 && ms < 11_000 ? 500 : 200)))[0], "completed");
  });
});

describe("the end of a probation", () => {
  const withNode = (runAt: Parameters<typeof release>[2]) => release(() => 200, false, runAt);

  it("waits until the node confirms that the new task runs", async () => {
    const [state, ms] = await withNode((ids, at) => (at < 50_000 ? [] : ids));
    assert.equal(state, "completed");
    assert.ok(ms >= 50_000 && ms < 55_000, `${ms} ms`);
  });

  it("fails if the node never confirms", async () => {
    assert.equal((await withNode(() => []))[0], "failed");
  });

  it("waits for an unreachable node until it would have been marked down", async () => {
    const [state, ms] = await withNode(() => undefined);
    assert.equal(state, "completed");
    assert.ok(ms >= 40_000 && ms < 45_000, `${ms} ms`);
  });
});
