import assert from "node:assert/strict";
import { VolumeAdmin } from "../../src/features/data/backups/admin.ts";
import { backupFailures } from "../../src/features/data/backups/problems.ts";
import { DataCluster } from "../support/data-cluster.ts";

describe("the status of backups", () => {
  it("has a problem for a node that does not answer the survey", async () => {
    const cluster = new DataCluster();
    const { peers, clock, view } = cluster.context;
    const admin = new VolumeAdmin({ peers, clock, replica: { linearizableView: view } } as never);
    assert.deepEqual((await admin.status(true)).Problems, []);
    cluster.onStep = (_, nodeId) => (nodeId === "n1" ? assert.fail("no answer") : undefined);
    assert.match((await admin.status(true)).Problems.join(), /^host-n1 did not respond/);
  });

  it("does not repeat the advice of a backup that failed before a restore", () => {
    const cluster = new DataCluster();
    const fail = () =>
      cluster.backupRecord({ failure: { at: cluster.sim.now, message: "restore /srv/files" } });
    const text = () =>
      backupFailures(cluster.view)
        .map(({ text }) => text)
        .join();
    fail();
    assert.match(text(), /failed: restore \/srv\/files$/);
    cluster.operation();
    assert.match(text(), /failed: .*before its restore.* creel backup run data$/);
    cluster.wait(1_000);
    fail();
    assert.match(text(), /failed: restore \/srv\/files$/);
  });
});
