import assert from "node:assert/strict";
import { PathKind, StackRecord } from "@creel/shared/gen/cluster/v1/stack_records.ts";
import { write } from "@creel/shared/kind";
import { STACK_RECORDS } from "@creel/shared/kinds/stack-record";
import { STACK_LABEL } from "@creel/shared/stack";
import { DirectoryPlacement } from "../../src/orchestration/scheduler/directories.ts";
import { DataCluster } from "../support/data-cluster.ts";
import { Sim } from "../support/sim.ts";
import { aServiceSpec, aTaskSpec } from "../support/specs.ts";

const MOUNTS = {
  "a bind mount": { type: "bind", source: "/srv/db" },
  "a volume": { type: "volume", source: "v", volumeOptions: { type: "none", o: "bind", device: "/srv/db/" } },
};

describe("a stack's data directory", () => {
  for (const [before, after] of [Object.entries(MOUNTS), Object.entries(MOUNTS).reverse()])
    it(`keeps its task when ${before?.[0]} becomes ${after?.[0]}`, () => {
      const sim = new Sim();
      sim.cluster();
      sim.nodes("n1");
      const deploy = (mount: object | undefined) => {
        const task = aTaskSpec({ container: { image: "db:1", mounts: [{ ...mount, target: "/data" }] } });
        sim.service("db", aServiceSpec("db", 1, { labels: { [STACK_LABEL]: "shop" }, task }));
        sim.run(30_000);
      };
      deploy(before?.[1]);
      const paths = [{ path: "/srv/db", nodePath: "/srv/db", kind: PathKind.PATH_KIND_DATA }];
      sim.apply(write([STACK_RECORDS.put(StackRecord.fromPartial({ id: "shop", paths }))]));
      sim.nodes("n2");
      sim.run(1_000);
      deploy(after?.[1]);
      assert.deepEqual(sim.perNode("db"), { n1: 1 });
      sim.kill("n1");
      sim.run(600_000);
      assert.equal(sim.perNode("db").n2, undefined);
    });

  it("advises a drain only while its node is in the cluster", () => {
    const cluster = new DataCluster(["/srv/db"], { [STACK_LABEL]: "shop" });
    const paths = [{ path: "./db", nodePath: "/srv/db", kind: PathKind.PATH_KIND_DATA, nodeIds: ["n1"] }];
    cluster.write(STACK_RECORDS.put(StackRecord.fromPartial({ id: "shop", paths })));
    const advice = () =>
      new DirectoryPlacement(cluster.view).recordedByStack(cluster.view.serviceByName("db") ?? assert.fail())
        ?.text ?? "";
    cluster.sim.kill("n1");
    assert.match(advice(), /drain that node/);
    cluster.removeNode("n1");
    assert.match(advice(), /was removed: .*creel backup restore \/srv\/db, .*--reset-path \.\/db$/);
    assert.doesNotMatch(advice(), /drain/);
  });
});
