import assert from "node:assert/strict";
import { LogStream } from "@creel/shared/gen/cluster/v1/continuous.ts";
import type { Lease } from "@creel/shared/gen/cluster/v1/failover.ts";
import { NodeState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { BackupRecord, Operation, Phase } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { write } from "@creel/shared/kind";
import { BACKUP_RECORDS, LOG_STREAMS, OPERATIONS } from "@creel/shared/kinds/backups";
import { nextStep } from "../../src/features/data/failover/next-step.ts";
import { excessLoss, promotionOf } from "../../src/features/data/failover/restore.ts";
import { aServiceSpec, aTaskSpec } from "../support/specs.ts";
import { CONTINUOUS, FailoverCluster, MINUTE, PROTECTED, SYNCHRONOUS } from "./cluster.ts";

describe("the next step of a failover", () => {
  const events = {
    "the node is healthy": () => {},
    "the node is down": (cluster) => cluster.loseNode(),
    "the node is down, and its task had failed": (cluster) => {
      cluster.fail(cluster.taskId);
      cluster.kill("n1");
    },
    "the node has not reported yet": (cluster) => cluster.setStatus({ state: NodeState.NODE_STATE_UNKNOWN }),
    "the node was removed": (cluster) => cluster.setLease({ nodeId: "removed" }),
    "the disk has failed": (cluster) => cluster.setDisk("failed"),
    "the disk has failed, and the task has exited": (cluster) => {
      cluster.fail(cluster.taskId);
      cluster.setDisk("failed");
    },
    "the disk has failed, and only an earlier task has exited": (cluster) => {
      cluster.fail(cluster.taskId);
      cluster.run(10_000);
      cluster.setDisk("failed");
    },
  } satisfies Record<string, (cluster: FailoverCluster) => void>;
  const restores = {
    running: {},
    failed: { phase: Phase.PHASE_FAILED },
    cancelled: { phase: Phase.PHASE_FAILED, cancelled: true },
    "switched over": { phase: Phase.PHASE_SUCCEEDED },
  };
  type Step = "wait" | "revoke" | "restore" | "abort";
  type Row = [
    keyof typeof events,
    Lease["state"],
    beforeExpiry: Step,
    afterExpiry: Step,
    restore?: keyof typeof restores,
  ];
  const table: Row[] = [
    ["the node is healthy", "held", "wait", "wait"],
    ["the node is healthy", "revoked", "wait", "wait"],
    ["the node is down", "pending", "wait", "wait"],
    ["the node is down", "held", "wait", "revoke"],
    ["the node is down", "revoked", "wait", "restore"],
    ["the node is down, and its task had failed", "revoked", "wait", "restore"],
    ["the node was removed", "revoked", "wait", "wait"],
    ["the disk has failed", "held", "revoke", "revoke"],
    ["the disk has failed", "revoked", "wait", "restore"],
    ["the disk has failed, and the task has exited", "revoked", "restore", "restore"],
    ["the disk has failed, and only an earlier task has exited", "revoked", "wait", "restore"],
    ["the node is down", "revoked", "wait", "wait", "running"],
    ["the node is down", "revoked", "wait", "restore", "failed"],
    ["the node is down", "revoked", "wait", "wait", "cancelled"],
    ["the node is down", "revoked", "wait", "wait", "switched over"],
    ["the disk has failed", "revoked", "wait", "wait", "running"],
    ["the node has not reported yet", "revoked", "wait", "wait", "running"],
    ["the node is healthy", "revoked", "abort", "abort", "running"],
  ];
  for (const [event, state, beforeExpiry, afterExpiry, restore] of table)
    it(`is to ${beforeExpiry}, and after the expiry to ${afterExpiry}, if ${event} (lease: ${state}, restore: ${restore ?? "none"})`, () => {
      const cluster = new FailoverCluster();
      events[event](cluster);
      cluster.setLease({ state, recorded: restore === "switched over" });
      if (restore) cluster.setRestore(restores[restore]);
      const { view, lease } = cluster;
      const stepOf = (hasExpired: boolean): Step => {
        const step = nextStep(view, lease, hasExpired, cluster.now);
        if (step === "restore") return step;
        if (step.length === 0) return "wait";
        cluster.apply(write(step));
        if (cluster.view.of(OPERATIONS).get("1")?.phase === Phase.PHASE_FAILED) return "abort";
        assert.equal(cluster.lease.state, "revoked");
        return "revoke";
      };
      assert.deepEqual([stepOf(false), stepOf(true)], [beforeExpiry, afterExpiry]);
    });
});

describe("the restore of a failover with creel.failover=5m", () => {
  interface Scene {
    labels?: Record<string, string>;
    /** The age of the copy when the node was lost. */
    age?: number;
    /** The time since the node was lost. */
    waited?: number;
    /** Set if newer data exists than can be restored. */
    shortfall?: string;
    wal?: Partial<LogStream>;
  }
  function refusal({ labels = PROTECTED, age = MINUTE, waited = MINUTE, shortfall, wal }: Scene): string {
    const cluster = new FailoverCluster(labels);
    const [{ series: id, createdAt }] = cluster.group.instances;
    if (wal) {
      const stream = { id, chain: { id: "c" }, nodeId: "n1", createdAt, receiverId: "n2", ...wal };
      const record = BackupRecord.fromPartial({ id, last: { base: { chainId: "c" } } });
      cluster.apply(write([LOG_STREAMS.put(LogStream.fromPartial(stream)), BACKUP_RECORDS.put(record)]));
    }
    cluster.loseNode();
    const { view, group, lease, now } = cluster;
    const volumes = [
      { name: "other", points: { reached: now } },
      { name: "data", points: { reached: now - age, shortfall } },
    ];
    const revoked = { ...lease, lostAt: now, stoppedAt: now };
    return excessLoss(view, group, revoked, Operation.fromPartial({ volumes }), now + waited) ?? "";
  }

  const newer = { labels: CONTINUOUS, shortfall: "n2 is down" };
  const table: [string, Scene, RegExp?][] = [
    ["the copy was 5 minutes old", { age: 5 * MINUTE, waited: 60 * MINUTE }],
    ["the copy was older", { age: 5 * MINUTE + 1 }, /would lose more/],
    ["the copy is 5 minutes in the future", { age: -6 * MINUTE }],
    ["the copy is further in the future", { age: -6 * MINUTE - 1 }, /a clock is wrong/],
    ["all WAL can be read", { labels: CONTINUOUS, wal: {} }],
    ["newer WAL cannot be read yet", { ...newer, wal: {} }, /has newer data/],
    ["newer WAL stays unreadable for 2 minutes", { ...newer, wal: {}, waited: 2 * MINUTE }],
    ["newer WAL was on the lost node", { ...newer, wal: { receiverId: "n1" } }],
    ["all synchronous commits can be restored", { labels: SYNCHRONOUS, wal: {} }],
    [
      "synchronous commits stay unreadable",
      { ...newer, labels: SYNCHRONOUS, wal: {}, waited: 60 * MINUTE },
      /has newer data/,
    ],
    ["synchronous commits have no stream", { labels: SYNCHRONOUS }, /WAL cannot be restored/],
    [
      "synchronous commits have no base backup",
      { labels: SYNCHRONOUS, wal: { chain: { id: "new", database: "", layout: undefined } } },
      /WAL cannot be restored/,
    ],
    [
      "the WAL is of an earlier volume",
      { labels: SYNCHRONOUS, wal: { createdAt: 1 } },
      /WAL cannot be restored/,
    ],
  ];
  for (const [title, scene, reason] of table)
    it(`${reason ? "is refused" : "runs"} if ${title}`, () => assert.match(refusal(scene), reason ?? /^$/));

  it("is refused if a volume has no copy", () => {
    const { view, group, lease, now } = new FailoverCluster();
    assert.throws(() => excessLoss(view, group, lease, Operation.fromPartial({}), now), /data has no copy/);
  });
});

describe("creel failover promote", () => {
  it("takes the standby copy of a service or of one of its volumes", () => {
    const cluster = new FailoverCluster(PROTECTED, ["data", "files"]);
    cluster.start("other", ["uploads"], PROTECTED);
    cluster.start("sidecar", ["data"]);
    const request = { Volume: "data", From: "n1", Snapshot: "standby", AcceptLoss: false, promotes: true };
    for (const name of ["db", "sidecar", "files"])
      assert.deepEqual(promotionOf(cluster.view, name, false), request);
    assert.throws(() => promotionOf(cluster.view, "unknown", true), /no service or volume unknown/);
  });

  it("refuses to guess which replica's copy is meant", () => {
    const cluster = new FailoverCluster();
    const mounts = [{ type: "volume", source: "part-{{.Task.Slot}}", target: "/data" }];
    const task = aTaskSpec({ container: { image: "shard", mounts }, placement: { maxReplicas: 1 } });
    cluster.service("shards", aServiceSpec("shards", 2, { labels: PROTECTED, task }));
    cluster.run(3_000);
    assert.throws(() => promotionOf(cluster.view, "shards", false), /several standby copies/);
    assert.equal(promotionOf(cluster.view, "part-2", false).Volume, "part-2");
  });

  it("gives up the last writes only with --accept-loss", () => {
    const cluster = new FailoverCluster();
    cluster.loseNode();
    assert.throws(() => promotionOf(cluster.view, "db", false), /add --accept-loss/);
    assert.equal(promotionOf(cluster.view, "db", true).Snapshot, undefined);
  });
});
