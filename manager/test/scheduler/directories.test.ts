import assert from "node:assert/strict";
import { Place } from "@creel/shared/gen/cluster/v1/objects.ts";
import { BackupRecord, RepositorySnapshot } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { write } from "@creel/shared/kind";
import { BACKUP_CONFIGS, BACKUP_RECORDS } from "@creel/shared/kinds/backups";
import { restoreOf } from "../../src/features/data/backups/restore.ts";
import { defaultConfig } from "../../src/features/volume-inventory/backup-settings.ts";
import { homeOn } from "../../src/features/volume-inventory/directories.ts";
import { VolumePlacement } from "../../src/orchestration/scheduler/volumes.ts";
import { catalogOf } from "../backups/catalog.ts";
import { Sim } from "../support/sim.ts";
import { aServiceSpec, aTaskSpec } from "../support/specs.ts";

const PATH = "/mnt/data";

describe("a service that has written to a data disk", () => {
  let sim: Sim;
  const report = (id: string, condition: Place["condition"] = "ok") => {
    const place = Place.fromPartial({ name: PATH, mountPoint: PATH, condition, writers: { db: sim.now } });
    const { status, description } = sim.view.node(id)!;
    sim.setNode(id, status, { ...description!, places: { places: [place] } });
    sim.run(1_000);
  };
  const recordBackup = (id: string) => {
    const home = homeOn(sim.view.node(id)!);
    const last = { volume: PATH, hostname: home.hostname };
    sim.apply(
      write([BACKUP_RECORDS.put(BackupRecord.fromPartial({ id: `${PATH}@${home.hostname}`, home, last }))]),
    );
    sim.run(1_000);
  };
  const nodes = () => [...new VolumePlacement(sim.view).nodesFor(sim.view.recordsOfService("db")[0]!)!.ids];

  beforeEach(() => {
    sim = new Sim();
    sim.cluster();
    sim.nodes("n1");
    sim.apply(write([BACKUP_CONFIGS.put(defaultConfig(sim.now))]));
    const task = aTaskSpec({
      container: { image: "db:1", mounts: [{ type: "bind", source: PATH, target: "/data" }] },
    });
    sim.service("db", aServiceSpec("db", 1, { labels: { "creel.backup": "true" }, task }));
    sim.run(10_000);
    sim.nodes("n2");
    report("n1");
  });

  it("returns to it after running on another node", () => {
    recordBackup("n1");
    recordBackup("n2");
    assert.deepEqual(nodes(), ["n1"]);
  });

  it("does not return to it after a restore on another node", () => {
    recordBackup("n2");
    assert.deepEqual(nodes(), ["n2"]);
  });

  it("follows an adoption that is newer than its backups", () => {
    recordBackup("n1");
    report("n2");
    assert.deepEqual(nodes(), ["n2"]);
  });

  for (const [condition, target] of [
    ["replaced", "n1"],
    ["missing", "n2"],
    ["read-only", "n2"],
  ] as const)
    it(`is restored on ${target} if the disk of n1 is ${condition}`, () => {
      recordBackup("n1");
      report("n1", condition);
      const { hostname } = homeOn(sim.view.node("n1")!);
      const snapshot = RepositorySnapshot.fromPartial({
        id: "a",
        time: sim.now,
        volume: PATH,
        series: `${PATH}@${hostname}`,
        hostname,
        clusterId: sim.view.cluster().id,
      });
      assert.equal(
        restoreOf(sim.view, { Volume: PATH }, catalogOf(sim, [snapshot]), sim.now).toNodeId,
        target,
      );
    });
});
