import assert from "node:assert/strict";
import { BackupRecord, RepositorySnapshot } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { detectShrink } from "../../src/features/data/backups/nearly-empty.ts";

const MIB = 1 << 20;
const backup = (bytes: number, time: number) => RepositorySnapshot.fromPartial({ bytes, time, moment: "m" });
const recordOf = (bytes: number) => BackupRecord.fromPartial({ last: backup(bytes, 1) });

describe("a backup counts as nearly empty", () => {
  const CASES: [string, number, number, number[], boolean][] = [
    ["if large data loses nine tenths", 50 * MIB, 4 * MIB, [], true],
    ["not if large data loses half", 50 * MIB, 25 * MIB, [], false],
    ["if small data is wiped", 20_000, 0, [], true],
    ["not if small data is compacted", 20_000, 100, [], false],
    ["not if a spool beside larger data runs empty", 20_000, 0, [30_000], false],
    ["if large data beside larger data is wiped", 5 * MIB, 0, [50 * MIB], true],
    ["not if it has always been empty", 0, 0, [], false],
  ];
  for (const [name, before, after, others, expected] of CASES)
    it(name, () => {
      const record = recordOf(before);
      const shrink = detectShrink(record, backup(after, 2), [record, ...others.map(recordOf)]);
      assert.deepEqual(shrink, expected ? { at: 2, from: record.last } : undefined);
    });
});
