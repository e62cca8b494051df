import assert from "node:assert/strict";
import { BackupRecord } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { write } from "@creel/shared/kind";
import { BACKUP_CONFIGS, BACKUP_RECORDS } from "@creel/shared/kinds/backups";
import { pruneRequest } from "../../src/features/data/volume-operations/repository.ts";
import { defaultConfig } from "../../src/features/volume-inventory/backup-settings.ts";
import { Sim } from "../support/sim.ts";

describe("a prune", () => {
  function requestWith(keepAll: boolean, records: BackupRecord[] = []) {
    const sim = new Sim();
    sim.cluster();
    const config = BACKUP_CONFIGS.put({ ...defaultConfig(sim.now), keepAll });
    sim.apply(write([config, ...records.map((record) => BACKUP_RECORDS.put(record))]));
    return pruneRequest(sim.view);
  }

  it("has no policy while the retention is off", () => {
    assert.deepEqual(requestWith(false).keep, { last: 5, daily: 7, weekly: 4, monthly: 6 });
    assert.equal(requestWith(true).keep, undefined);
  });

  it("spares the series whose latest backup has shrunk, failed its verification or lost images", () => {
    const records = [
      BackupRecord.fromPartial({ id: "healthy" }),
      BackupRecord.fromPartial({ id: "shrunk", shrink: { at: 1 } }),
      BackupRecord.fromPartial({ id: "damaged", verifyFailure: {} }),
      BackupRecord.fromPartial({ id: "state", lostImages: ["web:1"] }),
    ];
    assert.deepEqual(requestWith(false, records).spared.sort(), ["damaged", "shrunk", "state"]);
  });
});
