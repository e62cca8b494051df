import assert from "node:assert/strict";
import { backupFailures } from "../../src/features/backups/problems.ts";
import { DataCluster } from "../support/data-cluster.ts";

describe("the status of backups", () => {
  it("does not repeat the advice of a backup that failed before a restore", () => {
    const cluster = new DataCluster();
    const fail = () => cluster.backupRecord({ failure: { at: cluster.sim.now, message: "restore /srv/files" } });
    const text = () => backupFailures(cluster.view).map(({ text }) => text).join();
    fail();
    assert.match(text(), /failed: restore \/srv\/files$/);
    cluster.operation();
    assert.match(text(), /failed: .*before its restore.* creel backup run data$/);
    cluster.wait(1_000);
    fail();
    assert.match(text(), /failed: restore \/srv\/files$/);
  });
});
