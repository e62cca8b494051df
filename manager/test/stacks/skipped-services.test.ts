import assert from "node:assert/strict";
import type { Deployment } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { Cluster, service } from "./cluster.ts";

const DATA = { container: { mounts: [{ type: "volume", source: "s_data", target: "/data" }] } };
const FIRST = [service("web", "web:1"), service("worker", "worker:1")];
const SECOND = [service("web", "web:2", DATA), service("worker", "worker:2")];

const recordOf = ({ commit, skippedServices }: Deployment) => [commit?.id, skippedServices];

function deployed(...releases: Parameters<Cluster["up"]>[0][]): Cluster {
  const sim = new Cluster();
  for (const [i, services] of releases.entries()) sim.up(services, { commit: { id: `v${i + 1}` } });
  return sim;
}

describe("the record of a rollback", () => {
  it("names a skipped service in place of the commit, until that is restored too", () => {
    const sim = deployed(FIRST, SECOND);
    assert.deepEqual(recordOf(sim.up(undefined)), [undefined, ["s_web"]]);
    const complete = sim.up(undefined, { rollbackTo: 1, acceptLosses: ["data:data:none"] });
    assert.deepEqual(recordOf(complete), ["v1", []]);
  });

  it("passes a skipped service on to partial deployments, and to rollbacks to itself", () => {
    const sim = deployed(FIRST, SECOND);
    sim.up(undefined);
    assert.deepEqual(sim.up([service("worker", "worker:3")], { partial: true }).skippedServices, ["s_web"]);
    assert.deepEqual(sim.up([service("web", "web:3", DATA)], { partial: true }).skippedServices, []);
    assert.deepEqual(recordOf(sim.up(undefined, { rollbackTo: 3 })), [undefined, ["s_web"]]);
  });

  it("is superseded by a release that has exactly the services that run", () => {
    const sim = deployed(FIRST, SECOND);
    sim.up(undefined);
    const same = [service("web", "web:2", DATA), service("worker", "worker:1")];
    assert.deepEqual(recordOf(sim.up(same, { commit: { id: "v3" } })), ["v3", []]);
  });

  it("has the commit if cancelling the running deployment has restored the service", () => {
    const sim = deployed(FIRST);
    sim.start(SECOND, { probation: 60_000 });
    sim.runUntil(() => sim.images("web") === "web:2");
    assert.deepEqual(recordOf(sim.up(undefined)), ["v1", []]);
    assert.equal(sim.images("web"), "web:1");
  });

  for (const [version, expected] of [
    [1, ["v1", []]],
    [2, [undefined, ["s_migrate"]]],
  ] as const)
    it(`counts a job that is left out ${version === 1 ? "only if it differs" : "as skipped"}`, () => {
      const job = (n: number) => service("migrate", `migrate:${n}`, { job: true });
      const sim = deployed([service("web", "web:1"), job(1)], [service("web", "web:2"), job(version)]);
      assert.deepEqual(recordOf(sim.up(undefined, { skipJobs: true })), expected);
    });
});
