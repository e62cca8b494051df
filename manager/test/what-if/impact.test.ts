import assert from "node:assert/strict";
import type { NodeFailure } from "@creel/shared/api/failover";
import { StandbyCopy } from "@creel/shared/gen/cluster/v1/standby.ts";
import { write } from "@creel/shared/kind";
import { STANDBY_COPIES } from "@creel/shared/kinds/standby";
import { failureRows } from "@creel/shared/node-failure";
import { impactOf } from "../../src/features/operations/what-if/impact.ts";
import { allInstances } from "../../src/features/volume-inventory/instances.ts";
import { Sim } from "../support/sim.ts";
import { aServiceSpec, aTaskSpec } from "../support/specs.ts";

/** A cluster whose service has its volume on n1. */
function cluster(labels: Record<string, string>): Sim {
  const sim = new Sim();
  sim.cluster();
  sim.nodes("n1");
  const mounts = [{ type: "volume", source: "data", target: "/data" }];
  const task = aTaskSpec({ container: { image: "postgres", mounts } });
  sim.service("db", aServiceSpec("db", 1, { labels, task }));
  sim.run(10_000);
  sim.nodes("n2");
  return sim;
}

function plan({ view, now }: Sim, failsOver = false): NodeFailure {
  const failedOver = new Set(failsOver ? allInstances(view) : []);
  return impactOf(view, view.node("n1")!, { view, hasMajority: true, failedOver, blockers: new Map() }, now);
}

describe("the impact of a node failure", () => {
  it("advises only labels that are missing, also before the first copy", () => {
    const fixes = (labels: Record<string, string>) =>
      failureRows(plan(cluster(labels))).map(({ fix }) => fix);
    assert.deepEqual(fixes({}), [
      "add the labels creel.standby and creel.failover",
      "add the label creel.standby, or for PostgreSQL creel.backup.continuous",
    ]);
    assert.deepEqual(fixes({ "creel.standby": "20s" }), [
      "add the label creel.failover",
      "wait for its standby copy",
    ]);
    assert.deepEqual(fixes({ "creel.backup.continuous": "postgres" }), [
      "add the label creel.failover",
      "check its WAL stream: creel backup status",
    ]);
  });

  it("adds the lease term to the loss of a failover in a network partition", () => {
    const sim = cluster({ "creel.standby": "20s" });
    const copy = StandbyCopy.fromPartial({
      id: "c",
      sourceNodeId: "n1",
      nodeId: "n2",
      sources: allInstances(sim.view),
      generation: "g",
      time: sim.now,
    });
    sim.apply(write([STANDBY_COPIES.put(copy)]));
    assert.equal(failureRows(plan(sim)).at(-1)?.detail, "restored from its standby copy");
    assert.partialDeepStrictEqual(failureRows(plan(sim, true)).at(-1), {
      outcome: "loses up to 50 s",
      detail: "restored from its standby copy; loses up to 90 s in a network partition",
    });
  });
});
