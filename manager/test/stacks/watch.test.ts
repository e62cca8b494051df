import assert from "node:assert/strict";
import { setImmediate as turn } from "node:timers/promises";
import { Outcome } from "@creel/shared/gen/cluster/v1/probation.ts";
import { hasEnded } from "@creel/shared/kinds/deployment";
import { PROBATIONS } from "@creel/shared/kinds/probation";
import type { Nodes } from "../../src/stacks/probation/nodes.ts";
import { Watch } from "../../src/stacks/probation/watch.ts";
import { HandClock } from "../support/hand-clock.ts";
import { Cluster, service } from "./cluster.ts";

const STEP_MS = 250;
const web = (version: number) =>
  service("web", `web:${version}`, {
    labels: { "com.docker.stack.namespace": "s", "creel.http.hosts": "shop.internal" },
    update: { parallelism: 1, order: "stop-first" },
  });

/** Deploys a second version that answers by the time since its start. Resolves with the outcome, and for how long it had run by then. */
async function release(
  statusAt: (ms: number) => number,
  withDatabase = false,
  runAt = (ids: string[], _ms: number): string[] | undefined => ids,
): Promise<[string, number]> {
  const sim = new Cluster();
  const stack = (version: number) => [
    web(version),
    ...(withDatabase ? [service("db", `db:${version}`)] : []),
  ];
  sim.up(stack(1));
  sim.giveProxies();
  sim.start(stack(2));
  const clock = new HandClock();
  clock.jump(sim.now);
  let since = Number.POSITIVE_INFINITY;
  const nodes: Nodes = {
    async ask(_node, taskId, _check, count) {
      const { spec, runningSince } = sim.view.record(taskId)!;
      const isNew = spec.container!.image === "web:2";
      if (isNew) since = runningSince;
      const status = isNew ? statusAt(sim.now - since) : 200;
      return Array.from({ length: count }, () => ({ outcome: Outcome.OUTCOME_ANSWERED, status }));
    },
    whichRun: async (_node, ids) => runAt(ids, sim.now - since),
    countVisits: async () => undefined,
  };
  sim.settle();
  const { signal } = new AbortController();
  for (const probation of sim.view.of(PROBATIONS).list())
    void new Watch(
      probation,
      { view: () => sim.view, propose: async (actions) => void sim.apply(...actions), clock, signal },
      nodes,
    ).run();
  for (let steps = 0; !sim.history.every(hasEnded); steps++) {
    assert.ok(steps < 400, "the deployment ends");
    sim.run(STEP_MS);
    clock.advance(STEP_MS);
    await turn();
  }
  return [sim.history.at(-1)!.state, sim.now - since];
}

describe("the errors of a version that cannot run beside the old one", () => {
  it("end it within seconds if it has never answered well", async () => {
    const [state, ms] = await release(() => 500);
    assert.equal(state, "failed");
    assert.ok(ms < 4_000, `${ms} ms`);
  });

  it("are forgiven for a while if its database starts too, or was away later", async () => {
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

  it("is a failure if it never does", async () => {
    assert.equal((await withNode(() => []))[0], "failed");
  });

  it("waits for a node that cannot be called until its loss would have shown", async () => {
    const [state, ms] = await withNode(() => undefined);
    assert.equal(state, "completed");
    assert.ok(ms >= 40_000 && ms < 45_000, `${ms} ms`);
  });
});
