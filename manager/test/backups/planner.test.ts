import assert from "node:assert/strict";
import type { RestoreVolumeRequest } from "@creel/shared/api/backups";
import { LogPiece, LogStream } from "@creel/shared/gen/cluster/v1/continuous.ts";
import { BackupRecord, Phase, Recovery, RepositorySnapshot } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { write } from "@creel/shared/kind";
import {
  BACKUP_CONFIG_ID,
  BACKUP_RECORDS,
  LOG_STREAMS,
  OPERATIONS,
  RECOVERIES,
} from "@creel/shared/kinds/backups";
import type { Catalog, ReceiverReport } from "../../src/features/data/backups/plan/catalog.ts";
import { restoreOf } from "../../src/features/data/backups/restore.ts";
import { Sim } from "../support/sim.ts";
import { aServiceSpec, aTaskSpec } from "../support/specs.ts";
import { catalogOf } from "./catalog.ts";

const snapshot = (volume: string, time: number, chainId?: string): RepositorySnapshot =>
  RepositorySnapshot.fromPartial({
    ...{ id: `${volume}${time}`, volume, series: volume, time, clusterId: "c", moment: `${time}` },
    base: chainId ? { chainId, start: time / 100, end: time / 100 + 1 } : undefined,
  });
const piece = (chainId: string, from: number, to: number, until: number): LogPiece =>
  LogPiece.fromPartial({ chainId, from, to, until, origin: { series: "data", clusterId: "c" } });
const SNAPSHOTS = [1_000, 2_000].flatMap((time) => [snapshot("backups", time), snapshot("data", time, "a")]);
const LOG = piece("a", 0, 100, 5_000);
const RECEIVER = { volume: "data", receiver: { nodeId: "n2", chainId: "a" } };

function database(
  isLost = true,
  labels: Record<string, string> = { "creel.backup.continuous": "postgres" },
): Sim {
  const sim = new Sim();
  sim.cluster();
  sim.nodes("n1");
  const mounts = [
    { type: "volume", source: "backups", target: "/backups" },
    { type: "volume", source: "data", target: "/var/lib/postgresql/data" },
  ];
  sim.service(
    "db",
    aServiceSpec("db", 1, { labels, task: aTaskSpec({ container: { image: "postgres", mounts } }) }),
  );
  sim.run(10_000);
  sim.nodes("n2");
  if (isLost) sim.kill("n1");
  sim.run(5_000);
  return sim;
}

/** For each volume: its snapshot, the restored time, and the time of the newest known data. */
function plan(sim: Sim, request: Partial<RestoreVolumeRequest> = {}, more: Partial<Catalog> = {}): string[] {
  const catalog = { ...catalogOf(sim, SNAPSHOTS), pieces: [LOG], ...more };
  const { volumes, replay } = restoreOf(sim.view, { Volume: "data", ...request }, catalog, sim.now);
  assert.deepEqual(replay, volumes.find((each) => each.replay)?.replay);
  return volumes.map((each) => `${each.snapshot?.id} ${each.points?.reached}/${each.points?.newest}`);
}

describe("the plan of a restore", () => {
  it("replays the WAL of a lost database, whichever of its volumes is named", () => {
    const sim = database();
    for (const Volume of ["backups", "data"])
      assert.deepEqual(plan(sim, { Volume }), ["data2000 5000/5000", "backups2000 2000/2000"]);
    assert.deepEqual(plan(sim, { Volume: "backups", Snapshot: "backups1" }), [
      "data2000 5000/5000",
      "backups1000 1000/2000",
    ]);
  });

  it("rewinds neither a live database nor its other volumes for each other", () => {
    const sim = database(false);
    assert.deepEqual(plan(sim, { Volume: "backups" }), ["backups2000 2000/2000"]);
    assert.deepEqual(plan(sim), ["data2000 5000/5000"]);
  });

  const stream = (more: object) =>
    LOG_STREAMS.put(LogStream.fromPartial({ id: "data", volume: "data", chain: { id: "a" }, ...more }));
  const shortfalls: [string, RegExp, Partial<Catalog>, ReturnType<typeof stream>?][] = [
    ["no WAL is listed", /lacks a part of its WAL/, { pieces: [] }],
    [
      "the WAL has a hole",
      /data of \S+:09Z: the repository lacks/,
      { pieces: [LOG, piece("a", 200, 300, 9_000)] },
    ],
    ["more WAL was stored", /lacks a part/, {}, stream({ stored: 101 })],
    ["the database was further", /no node has received/, {}, stream({ seen: piece("a", 0, 101, 9_000) })],
    ["a later chain has no base", /has no base backup/, { pieces: [LOG, piece("b", 0, 10, 9_000)] }],
    [
      "the receiver is down",
      /host-n2, which is down/,
      { receivers: [{ ...RECEIVER, state: "down", since: 6_000 }] },
    ],
    ["the receiver fails", /cannot upload/, { receivers: [{ ...RECEIVER, state: "failed", error: "full" }] }],
    [
      "another volume's last backup is gone",
      /volume backups .* is missing/,
      {},
      BACKUP_RECORDS.put(BackupRecord.fromPartial({ id: "backups", last: snapshot("backups", 3_000) })),
    ],
    [
      "the recovered state lacks a newer database",
      /volume new is newer than the recovered state/,
      { snapshots: [...SNAPSHOTS, snapshot("new", 6_000, "b")] },
      RECOVERIES.put(
        Recovery.fromPartial({
          id: BACKUP_CONFIG_ID,
          writer: "w",
          ancestors: [{ until: 9_000, stateTime: 4_000 }],
        }),
      ),
    ],
  ];
  for (const [name, expected, catalog, record] of shortfalls)
    it(`is rejected if ${name}, unless the user accepts older data`, () => {
      const sim = database();
      if (record) sim.apply(write([record]));
      assert.throws(() => plan(sim, {}, catalog), expected);
      assert.match(plan(sim, { AcceptLoss: true }, catalog).join(), /^data2000/);
      assert.match(plan(sim, { Snapshot: "data1" }, catalog).join(), /^data1000 1000/);
    });

  it("is rejected after a recovery if the service had switched back to an earlier volume", () => {
    const sim = database();
    const last = snapshot("earlier", 500, "b");
    const recovery = { id: BACKUP_CONFIG_ID, writer: "w", ancestors: [{ until: 9_000, stateTime: 4_000 }] };
    sim.apply(
      write([
        RECOVERIES.put(Recovery.fromPartial(recovery)),
        BACKUP_RECORDS.put(BackupRecord.fromPartial({ id: "earlier", last })),
      ]),
    );
    const usedUntil = (until: number) => ({
      snapshots: [last, ...SNAPSHOTS],
      pieces: [LOG, { ...piece("b", 0, 50, until), origin: undefined }],
    });
    assert.equal(plan(sim, {}, usedUntil(900))[0], "data2000 5000/5000");
    assert.throws(() => plan(sim, {}, usedUntil(8_000)), /volume earlier is newer than the recovered state/);
    assert.deepEqual(plan(sim, { Volume: "earlier" }, usedUntil(8_000)), ["earlier500 8000/8000"]);
  });

  it("uses the WAL that only a receiver has, and ignores one that was replaced", () => {
    const receivers: ReceiverReport[] = [
      { ...RECEIVER, state: "readable", piece: piece("a", 100, 200, 8_000) },
      { ...RECEIVER, state: "down", since: 6_000 },
    ];
    assert.equal(plan(database(), {}, { receivers })[0], "data2000 8000/8000");
  });

  it("takes a base backup that is newer than all stored WAL", () => {
    assert.equal(plan(database(), {}, { pieces: [piece("a", 0, 15, 1_500)] })[0], "data2000 2000/2000");
  });

  it("restores an excluded volume's old backup only by its id", () => {
    const sim = database(true, { "creel.backup": "false" });
    assert.throws(() => plan(sim, { AcceptLoss: true }), /creel volume adopt data/);
    assert.deepEqual(plan(sim, { Snapshot: "data1" }), ["data1000 1000/5000"]);
  });

  it("of a lost volume is abandoned if the data is back", () => {
    const sim = database(false);
    const restore = restoreOf(
      sim.view,
      { Volume: "backups", OnlyIfLost: true },
      catalogOf(sim, SNAPSHOTS),
      sim.now,
    );
    sim.apply(
      write([OPERATIONS.put({ ...restore, id: "1", phase: Phase.PHASE_STOPPING, phaseSince: sim.now })]),
    );
    sim.run(5_000);
    assert.match(sim.view.of(OPERATIONS).get("1")?.message ?? "", /is back with newer data/);
    assert.deepEqual(sim.perNode("db"), { n1: 1 });
  });
});
