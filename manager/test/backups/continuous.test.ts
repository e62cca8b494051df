import assert from "node:assert/strict";
import { LogOffered, LogPiece, LogReceived, LogStream } from "@creel/shared/gen/cluster/v1/continuous.ts";
import { BackupRecord, Operation, Phase, RepositorySnapshot } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { write } from "@creel/shared/kind";
import { BACKUP_CONFIGS, BACKUP_RECORDS, LOG_STREAMS, OPERATIONS } from "@creel/shared/kinds/backups";
import { findRecoveryPoint, parseTime } from "../../src/features/data/backups/continuous/points.ts";
import {
  describeLateBaseBackup,
  describeUploadProblem,
  detectChainBreak,
} from "../../src/features/data/backups/continuous/stream-problems.ts";
import { isChainCurrent, receiverFor } from "../../src/features/data/backups/continuous/streams.ts";
import { resultOf } from "../../src/features/data/backups/results.ts";
import { admit } from "../../src/features/services/policy/admission.ts";
import { defaultConfig } from "../../src/features/volume-inventory/backup-settings.ts";
import { instancesNamed } from "../../src/features/volume-inventory/instances.ts";
import type { VolumeInstance } from "../../src/features/volume-inventory/volume-instance.ts";
import { Sim } from "../support/sim.ts";
import { aServiceSpec, aTaskSpec } from "../support/specs.ts";

const layout = { system: "1", timeline: 1, segmentBytes: 100 };
const stream = LogStream.fromPartial({ nodeId: "n1", createdAt: 5, stored: 300, chain: { id: "a", layout } });

function cluster(...nodes: string[]): Sim {
  const sim = new Sim();
  sim.cluster();
  sim.nodes(...nodes);
  return sim;
}

describe("continuous backups", () => {
  it("rejects unusable labels", () => {
    const check = (labels: Record<string, string>, targets = ["/data"], replicas = 1) => {
      const mounts = targets.map((target, i) => ({ type: "volume", source: `v${i}`, target }));
      const task = aTaskSpec({ container: { image: "postgres", mounts } });
      return () => admit(aServiceSpec("db", replicas, { task, labels }), undefined);
    };
    const labels = { "creel.backup.continuous": "postgres" };
    check(labels)();
    check(labels, ["/dumps", "/var/lib/postgresql"])();
    check({ ...labels, "creel.backup.path": "/b" }, ["/a", "/b"])();
    assert.throws(check(labels, ["/a", "/b"]), /creel.backup.path to its mount path/);
    assert.throws(check(labels, []), /needs the database in a named volume/);
    assert.throws(check(labels, ["/data"], 2), /one replica/);
    assert.throws(check({ "creel.backup.continuous": "mysql" }), /must be postgres/);
    assert.throws(check({ "creel.backup.synchronous": "true" }), /needs the label/);
    assert.throws(check({ ...labels, "creel.backup.dump": "x" }), /take the place of a dump/);
  });

  it("parses times in the backup time zone, and rejects ambiguous ones", () => {
    const at = (text: string, zone = "UTC") => new Date(parseTime(text, zone)).toISOString();
    assert.equal(at("2027-03-02 14:05"), "2027-03-02T14:05:00.000Z");
    assert.equal(at("2027-07-02 14:05:30", "Europe/Berlin"), "2027-07-02T12:05:30.000Z");
    assert.equal(at("2027-03-02 14:05", "America/New_York"), "2027-03-02T19:05:00.000Z");
    assert.equal(at("2027-03-02 14:05:30.123456+01", "Asia/Tokyo"), "2027-03-02T13:05:30.123Z");
    for (const text of ["", "yesterday", "2027-03-02", "2027-02-30 10:00", "2027-03-02 25:00"])
      assert.throws(() => at(text), /is not a valid time/, text);
    for (const text of ["2027-03-28 02:30", "2027-10-31 02:30"])
      assert.throws(() => at(text, "Europe/Berlin"), /add a UTC offset/, text);
  });

  it("restores only to times covered by a base backup and unbroken WAL", () => {
    const { view } = cluster("n1");
    const snapshot = (id: string, time: number, chainId = "", start = 0) =>
      RepositorySnapshot.fromPartial({
        id,
        time,
        volume: "v",
        clusterId: "c",
        base: chainId ? { chainId, start, end: start + 10 } : undefined,
      });
    const piece = (chainId: string, from: number, to: number, until: number) =>
      LogPiece.fromPartial({ chainId, from, to, until });
    const bases = [
      snapshot("a1", 1_000, "a", 0),
      snapshot("a2", 2_000, "a", 150),
      snapshot("b1", 5_000, "b", 50),
    ];
    const pieces = [
      piece("a", 0, 120, 1_500),
      piece("a", 100, 250, 3_000),
      piece("a", 300, 350, 4_000),
      piece("b", 0, 90, 6_000),
    ];
    const point = (time: number, all = bases) =>
      findRecoveryPoint(view, { Volume: "v" }, all, { pieces, time })?.snapshot.id;
    assert.deepEqual(
      [1_000, 1_999, 3_000, 5_500, 0].map((time) => point(time)),
      ["a1", "a1", "a2", "b1", "b1"],
    );
    for (const time of [999, 3_001, 4_000, 6_001])
      assert.throws(() => point(time), /: its recovery window is from/);
    assert.equal(point(0, [...bases, snapshot("files", 5_500)]), "b1");
    assert.equal(point(0, [...bases, snapshot("files", 7_000)]), undefined);
    assert.throws(() => point(1_000, [snapshot("files", 500)]), /has no continuous backup/);
  });

  it("lists the nearest recovery windows when it rejects a time", () => {
    const seconds = [10, 20, 30, 40, 50, 60, 70];
    const bases = seconds.map((second) =>
      RepositorySnapshot.fromPartial({
        id: `${second}`,
        time: second * 1_000,
        volume: "v",
        base: { chainId: `${second}`, end: 10 },
      }),
    );
    const pieces = seconds.map((second) =>
      LogPiece.fromPartial({ chainId: `${second}`, to: 20, until: (second + 2) * 1_000 }),
    );
    assert.throws(
      () => findRecoveryPoint(cluster("n1").view, { Volume: "v" }, bases, { pieces, time: 15_000 }),
      /: its recovery window is from \S+:10Z to \S+:12Z, and from \S+:20Z .* and in 4 other windows/,
    );
  });

  it("says when a restore would miss new commits, and reports a base backup that is late", () => {
    const sim = cluster("n1");
    const mounts = [{ type: "volume", source: "v", target: "/data" }];
    const task = aTaskSpec({ container: { image: "postgres", mounts } });
    sim.apply(write([BACKUP_CONFIGS.put(defaultConfig(sim.now))]));
    sim.service("db", aServiceSpec("db", 1, { task, labels: { "creel.backup.continuous": "postgres" } }));
    sim.run(10_000);
    const createdAt = instancesNamed(sim.view, "v")[0]?.createdAt ?? 0;
    const own = { ...stream, id: "v", volume: "v", createdAt, receiverId: "n1", streaming: true };
    const shown = (streaming: boolean, chainId: string) => {
      const record = BackupRecord.fromPartial({ id: "v", last: { base: { chainId } } });
      sim.apply(write([LOG_STREAMS.put({ ...own, streaming }), BACKUP_RECORDS.put(record)]));
      const { Stream, StreamWaitsFor } = resultOf(sim.view, "v");
      return StreamWaitsFor ?? (Stream && "streams");
    };
    const backup = Operation.fromPartial({ id: "1", kind: "backup", volumes: [{ name: "v" }] });
    sim.apply(write([OPERATIONS.put(backup)]));
    const lateAfter = (minutes: number) => describeLateBaseBackup(sim.view, own, sim.now + minutes * 60_000);
    assert.deepEqual([shown(true, "a"), shown(false, "a"), lateAfter(11)], ["streams", "log", ""]);
    assert.deepEqual([shown(true, "earlier"), lateAfter(9)], ["base", ""]);
    assert.match(lateAfter(11), /new commits have no backup/);
    const volumes = [{ name: "v", toCreatedAt: createdAt || 1 }];
    sim.apply(
      write([
        OPERATIONS.put(
          Operation.fromPartial({ id: "2", kind: "restore", volumes, phase: Phase.PHASE_SUCCEEDED }),
        ),
      ]),
    );
    assert.equal(shown(true, "a"), "base");
  });

  it("reports a locked repository, unless the cluster's own prune holds the lock", () => {
    const sim = cluster("n1");
    const text = (storeError: string, after = 0) =>
      describeUploadProblem(sim.view, LogReceived.fromPartial({ storeError }), sim.now + after);
    const locked = "the repository /r is locked: exclusively";
    assert.match(text(locked), /is locked/);
    const prune = Operation.fromPartial({
      id: "1",
      kind: "prune",
      phase: Phase.PHASE_RUNNING,
      phaseSince: sim.now,
    });
    sim.apply(write([OPERATIONS.put(prune)]));
    assert.equal(text(locked, 600_000), "");
    assert.match(text(locked, 7_200_000), /is locked/);
    assert.match(text("connection refused"), /refused/);
  });

  it("ends a WAL chain when the database was replaced, was rewound, or dropped WAL", () => {
    const offered = (more = {}) =>
      LogOffered.fromPartial({ layout, keepsChain: true, oldest: 300, position: 900, ...more });
    const waiting = (to: number) => LogReceived.fromPartial({ piece: { to } });
    assert.equal(detectChainBreak(stream, offered(), waiting(0)), undefined);
    assert.equal(detectChainBreak(stream, offered({ oldest: 500 }), waiting(500)), undefined);
    assert.equal(
      detectChainBreak(stream, offered({ oldest: 500 }), undefined),
      undefined,
      "its receiver may have that",
    );
    assert.match(detectChainBreak(stream, offered({ oldest: 500 }), waiting(499))?.gap ?? "", /dropped WAL/);
    for (const more of [{ keepsChain: false }, { position: 299 }, { layout: { ...layout, timeline: 2 } }])
      assert.match(detectChainBreak(stream, offered(more), undefined)?.gap ?? "", /were replaced/);
    assert.deepEqual(detectChainBreak(stream, offered({ layout: { ...layout, system: "2" } }), undefined), {
      gap: "",
    });
  });

  it("keeps a chain through a move, but not through a restore or with another copy", () => {
    const sim = cluster("n1", "n2");
    const isOf = (nodeId: string, createdAt: number) =>
      isChainCurrent(sim.view, stream, { name: "v", nodeId, createdAt } as VolumeInstance);
    const done = (id: string, kind: Operation["kind"]) => {
      const volumes = [{ name: "v", fromCreatedAt: 5, toCreatedAt: 7 }];
      const more = { fromNodeId: "n1", toNodeId: "n2", phase: Phase.PHASE_SUCCEEDED };
      sim.apply(write([OPERATIONS.put(Operation.fromPartial({ id, kind, volumes, ...more }))]));
    };
    assert.deepEqual([isOf("n1", 5), isOf("n1", 6), isOf("n2", 7)], [true, false, false]);
    done("1", "move");
    assert.deepEqual([isOf("n2", 7), isOf("n2", 8)], [true, false]);
    done("2", "restore");
    assert.deepEqual([isOf("n1", 5), isOf("n2", 7)], [false, false]);
  });

  it("keeps its receiver on another node, unless that fails or there is none", () => {
    const { view } = cluster("n1", "n2", "n3");
    assert.equal(receiverFor(view, { nodeId: "n1", receiverId: "n3" }, false), "n3");
    assert.equal(receiverFor(view, { nodeId: "n1", receiverId: "n3" }, false, ["n3"]), "n2");
    assert.equal(receiverFor(view, { nodeId: "n1", receiverId: "n2" }, false, ["n3", "n2"]), "n3");
    assert.equal(receiverFor(view, { nodeId: "n2", receiverId: "n2" }, true), "n1");
    assert.equal(receiverFor(cluster("n1").view, { nodeId: "n1", receiverId: "" }, true), "n1");
  });
});
