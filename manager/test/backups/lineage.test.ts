import assert from "node:assert/strict";
import { CreelError } from "@creel/shared";
import { LogOffered, LogPiece, LogReceived } from "@creel/shared/gen/cluster/v1/continuous.ts";
import { RepositorySnapshot } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { REWINDS } from "@creel/shared/kinds/backups";
import { KEPT_COPIES, STANDBY_COPIES } from "@creel/shared/kinds/standby";
import { newLineage } from "@creel/shared/lineage";
import { ChainLineage } from "../../src/features/data/backups/continuous/chain-lineage.ts";
import { type CheckOptions, checkLineage } from "../../src/features/data/backups/lineage/check.ts";
import { RewindController } from "../../src/features/data/backups/lineage/controller.ts";
import { recentListing } from "../../src/features/data/backups/lineage/evidence.ts";
import { rewindProblems } from "../../src/features/data/backups/lineage/rewinds.ts";
import { type ChangeSet, mergeChanges } from "../../src/state/store/mod.ts";
import { DataCluster, type Fields, generation, lineageAt } from "../support/data-cluster.ts";

const MINUTE = 60_000;
const ORIGIN = { series: "data", clusterId: "c" };
const snapshot = (fields: Fields<typeof RepositorySnapshot> = {}) =>
  RepositorySnapshot.fromPartial({ ...ORIGIN, generation: generation(5), time: 5_500, ...fields });
const piece = (origin: object = ORIGIN) =>
  LogPiece.fromPartial({ origin, generation: generation(5), until: 5_500 });
const unreachable = (): never => assert.fail(new CreelError("remote_unreachable", { addr: "", message: "" }));

describe("the lineage of a volume", () => {
  let cluster: DataCluster;
  beforeEach(() => {
    cluster = new DataCluster();
  });
  const check = (options?: CheckOptions) => checkLineage(cluster.context, [cluster.instance()], options);
  const rewinds = () => cluster.view.list(REWINDS).map(({ source, newerTime }) => `${source} ${newerTime}`);
  const kept = () => cluster.view.list(KEPT_COPIES).map(({ reason }) => reason);

  describe("compared with its standby copy", () => {
    const ROWS = [
      ["has passed through the copy", lineageAt(5), [], []],
      ["is older", lineageAt(4), ["newer"], ["standby copy 5500"]],
      ["is older, as an operator chose", lineageAt(4, 5_000), ["newer"], []],
      ["is of other data", { ...newLineage(2), chosenAt: 4_999 }, ["unrelated"], []],
      ["is of other data, which an operator chose", { ...newLineage(2), chosenAt: 5_000 }, ["newer"], []],
      ["is not reported", undefined, ["unrelated"], []],
    ] as const;
    for (const [title, lineage, reasons, expected] of ROWS)
      it(`${reasons.length > 0 ? "keeps it from" : "allows"} being overwritten if it ${title}`, async () => {
        cluster.standby();
        cluster.lineage = lineage;
        await check();
        assert.deepEqual([kept(), rewinds()], [reasons, expected]);
        assert.equal(cluster.view.of(STANDBY_COPIES).size, 1 - reasons.length);
      });

    it("says nothing about a generation that has arrived meanwhile, or a copy that is gone", async () => {
      cluster.lineage = newLineage(2);
      for (const change of [
        () => cluster.standby(["data"], { generation: "g6" }),
        () => cluster.write(STANDBY_COPIES.remove("copy")),
      ]) {
        cluster.standby();
        cluster.onStep = () => void change();
        await check();
        assert.deepEqual(kept(), []);
      }
    });
  });

  it("is read only if a copy remembers it, or on request for data that is written", async () => {
    cluster.run("reader", "n2", ["assets:ro"]);
    await checkLineage(cluster.context, [cluster.instance("assets")], { readsAll: true });
    await check();
    assert.deepEqual(cluster.steps, []);
    assert.deepEqual((await check({ readsAll: true })).get("data"), lineageAt(9));
  });

  it("advances only on request, past the generations of all copies", async () => {
    const sent: unknown[] = [];
    cluster.onStep = ({ value }) => void sent.push(value);
    cluster.standby();
    await check();
    await check({ advance: true, isFinal: true });
    const places = [{ name: "data", known: [generation(5)] }];
    assert.partialDeepStrictEqual(sent, [
      { places, advance: false, isFinal: false },
      { places, advance: true, isFinal: true },
    ]);
  });

  describe("shows a rewind", () => {
    beforeEach(() => {
      cluster.lineage = lineageAt(4);
    });
    const listing = (snapshots: RepositorySnapshot[], pieces: LogPiece[] = []) => ({
      listing: { snapshots, pieces },
    });

    const EVIDENCE: [title: string, source: string, add: () => CheckOptions | undefined][] = [
      ["the last backup", "backup", () => void cluster.backupRecord({ last: snapshot() })],
      [
        "the WAL stream",
        "WAL",
        () => void cluster.walStream({ generation: generation(5), storedUntil: 5_500 }),
      ],
      ["a kept copy", "standby copy", () => void cluster.keep("kept")],
      ["a backup that only the repository knows", "backup", () => listing([snapshot()])],
      ["WAL that only the repository knows", "WAL", () => listing([], [piece()])],
    ];
    for (const [title, source, add] of EVIDENCE)
      it(`by ${title}`, async () => {
        await check(add());
        assert.deepEqual(rewinds(), [`${source} 5500`]);
      });

    it("by no copy of other data, of another cluster, or that is incomplete", async () => {
      cluster.standby(["data"], { id: "incomplete", generation: "" });
      cluster.standby(["data"], { id: "of another node", sourceNodeId: "n3" });
      cluster.keep("kept", { originals: ["other"] });
      const others = [{ series: "other" }, { clusterId: "other" }];
      await check({
        ...listing(
          others.map(snapshot),
          others.map((each) => piece({ ...ORIGIN, ...each })),
        ),
        readsAll: true,
      });
      assert.deepEqual([rewinds(), kept()], [[], ["newer"]]);
    });

    it("with the newest of the copies, and with the commands for both choices", async () => {
      await check(listing([snapshot({ time: 5_100 })], [piece()]));
      const version = cluster.view.index;
      for (const time of [5_100, 5_500]) await check(listing([snapshot({ time })]));
      assert.deepEqual([rewinds(), cluster.view.index], [["WAL 5500"], version]);
      await check(listing([snapshot({ time: 7_000 })]));
      const [problem] = rewindProblems(cluster.view);
      assert.partialDeepStrictEqual(problem, { Severity: "critical", Subject: { Name: "db" } });
      assert.deepEqual(problem?.causes(), [
        "it lacks writes after about 1970-01-01T00:00:04Z, which its backup has until 1970-01-01T00:00:07Z",
        "to get the newer data back: creel backup restore data --snapshot newer",
        "to go on with the older data: creel volume adopt data host-n1",
      ]);
    });

    it("until the operator adopts the data, even if the copy is gone", async () => {
      cluster.rewind();
      await check({ readsAll: true });
      assert.equal(rewinds().length, 1);
      cluster.lineage = lineageAt(4, 5_500);
      await check({ readsAll: true });
      assert.deepEqual(rewinds(), []);
    });

    it("for the right node of a directory, and not once no service uses the data", () => {
      for (const node of ["n1", "n2"]) cluster.run(`on-${node}`, node, ["/srv/files"]);
      cluster.rewind({ name: "/srv/files", nodeId: "n2" });
      cluster.rewind();
      cluster.removeService();
      const advice = rewindProblems(cluster.view).map((problem) => problem.causes()[1]);
      assert.deepEqual(advice, [
        "to get the newer data back: creel backup restore /srv/files --snapshot newer --from host-n2",
      ]);
    });
  });

  describe("is compared with a listing of the repository", () => {
    async function listingsAfter(change: () => unknown): Promise<number> {
      change();
      await recentListing(cluster.context);
      return cluster.steps.splice(0).length;
    }

    it("that is at most an hour old, also if the clock has jumped back", async () => {
      assert.equal(await listingsAfter(() => {}), 0);
      assert.equal(await listingsAfter(() => cluster.repository()), 1);
      assert.equal(await listingsAfter(() => cluster.clock.jump(60 * MINUTE)), 0);
      assert.equal(await listingsAfter(() => cluster.clock.jump(1)), 1);
      assert.equal(await listingsAfter(() => cluster.clock.jump(-61 * MINUTE)), 1);
      assert.equal(await listingsAfter(() => cluster.repository("another")), 1);
    });

    it("but not in a rehearsal, whose data is meant to be older", async () => {
      cluster.repository();
      cluster.recover({ rehearsal: true });
      assert.equal(await recentListing(cluster.context), undefined);
    });
  });

  describe("is checked by the leader", () => {
    let controller: RewindController;
    beforeEach(() => {
      controller = new RewindController();
    });
    /** Runs the controller if the change wakes it. */
    async function checksAfter(change: () => unknown): Promise<number> {
      let changes: ChangeSet | undefined;
      cluster.sim.onApply = (_, changed) => {
        changes = changes ? mergeChanges(changes, changed) : changed;
      };
      change();
      if (changes && controller.concerns(changes)) await controller.run(cluster.context);
      return cluster.steps.splice(0).filter((step) => step.endsWith("lineage")).length;
    }
    const restartTask = () => {
      cluster.sim.fail(cluster.sim.live("db")[0]?.id ?? "");
      for (let i = 0; i < 3; i++) cluster.settle();
    };

    it("once it has a copy, and again when its node returns or its task restarts", async () => {
      assert.equal(await checksAfter(() => cluster.standby()), 1);
      assert.equal(await checksAfter(() => cluster.sim.kill("n2")), 0);
      assert.equal(await checksAfter(() => cluster.sim.kill("n1")), 0);
      assert.equal(await checksAfter(() => cluster.sim.revive("n1")), 1);
      assert.equal(await checksAfter(restartTask), 1);
      assert.equal(await checksAfter(() => cluster.keep("of another", { originals: ["other"] })), 0);
      assert.equal(await checksAfter(() => cluster.keep("found")), 1);
    });

    it("again only for the service that has restarted", async () => {
      cluster.run("app", "n3", ["files"]);
      cluster.keep("of files", { originals: ["files"] });
      assert.equal(await checksAfter(() => cluster.standby()), 2);
      assert.equal(await checksAfter(restartTask), 1);
    });

    it("again when its rewind is settled, so that older data is not accepted unseen", async () => {
      cluster.rewind();
      await checksAfter(() => cluster.standby());
      assert.equal(await checksAfter(() => cluster.write(REWINDS.remove("n1 data"))), 1);
    });

    it("without being woken by tasks that have no data or do not run, and without needless writes", async () => {
      const wakes: boolean[] = [];
      const watch = () => {
        cluster.sim.onApply = (_, changes) => void wakes.push(controller.concerns(changes));
      };
      await controller.run(cluster.context);
      watch();
      cluster.sim.kill("n3");
      await checksAfter(() => cluster.standby());
      const { index } = cluster.view;
      await controller.run(cluster.context);
      assert.equal(cluster.view.index, index);
      watch();
      cluster.run("web", "n2", []);
      cluster.sim.fail(cluster.sim.live("db")[0]?.id ?? "");
      assert.ok(wakes.length > 2 && !wakes.includes(true));
    });

    it("also if it only has a kept copy, or backups", async () => {
      cluster.keep("kept");
      await controller.run(cluster.context);
      assert.deepEqual(cluster.steps.splice(0), ["n1 lineage"]);
      [cluster, controller] = [new DataCluster(), new RewindController()];
      cluster.lineage = lineageAt(4);
      cluster.onStep = () => ({ snapshots: [snapshot()] });
      await checksAfter(() => cluster.repository());
      assert.deepEqual(rewinds(), ["backup 5500"]);
    });

    it("but not while it is being restored, which also ends its rewind", async () => {
      await checksAfter(() => cluster.standby());
      cluster.beginRestore();
      assert.equal(await checksAfter(() => cluster.rewind()), 0);
      assert.equal(rewinds().length, 1);
      await checksAfter(() => cluster.operation({ id: "1" }));
      assert.deepEqual(rewinds(), []);
    });

    for (const failing of ["listSnapshots", "lineage"])
      it(`again a minute after the step ${failing} has failed`, async () => {
        cluster.repository();
        cluster.standby();
        cluster.onStep = ({ $case }) => ($case === failing ? unreachable() : undefined);
        const retryAt = cluster.clock.now() + MINUTE;
        for (let i = 0; i < 2; i++) assert.equal(await controller.run(cluster.context), retryAt);
        assert.deepEqual(cluster.steps.splice(0), ["n3 listSnapshots", "n1 lineage"]);
        cluster.onStep = () => undefined;
        cluster.wait(MINUTE);
        for (let i = 0; i < 2; i++) assert.equal(await controller.run(cluster.context), undefined);
        assert.equal(cluster.steps.filter((step) => step === "n1 lineage").length, 1);
      });
  });

  describe("of a database with continuous backup", () => {
    let chain: ChainLineage;
    beforeEach(() => {
      chain = new ChainLineage(cluster.context);
    });
    /** The repository has the WAL up to position 100. */
    function offer(position: number, stream: object = {}, report?: Fields<typeof LogReceived>, system = "") {
      const stored = cluster.walStream({
        stored: 100,
        storedUntil: 5_500,
        generation: generation(5),
        ...stream,
      });
      const offered = LogOffered.fromPartial({ position, layout: { system } });
      return chain.check(cluster.instance(), stored, offered, report && LogReceived.fromPartial(report));
    }

    it("advances once for each upload and each chain", async () => {
      const numbers = [];
      for (const stream of [{}, {}, { stored: 101 }, { stored: 101, chain: { id: "b", layout: {} } }])
        numbers.push((await offer(101, stream)).generation?.number);
      assert.deepEqual([numbers, rewinds()], [[9, 5, 9, 9], []]);
    });

    it("records no generation that a move could miss", async () => {
      const advances: unknown[] = [];
      cluster.onStep = ({ value }) => {
        advances.push(Object(value).advance);
        cluster.beginRestore();
        return undefined;
      };
      for (const stored of [100, 101])
        assert.deepEqual(await offer(101, { stored }), { isRewound: false, generation: generation(5) });
      assert.deepEqual(advances, [true, false]);
    });

    it("ends the chain if the database is older than its WAL", async () => {
      cluster.lineage = lineageAt(4);
      assert.equal((await offer(200, {}, { piece: { to: 150, until: 7_000 } })).isRewound, true);
      assert.deepEqual(rewinds(), ["WAL 7000"]);
    });

    const superseded = { supersededBy: { to: 150, until: 8_000 } };
    const POSITIONS: [
      title: string,
      args: Parameters<typeof offer>,
      expected: string[],
      chosenAt?: number,
    ][] = [
      ["is at the stored position", [100], []],
      ["is before it", [99], ["WAL 5500"]],
      ["is before what its receiver has", [120, {}, { piece: { to: 150, until: 7_000 } }], ["WAL 7000"]],
      ["is before it, as an operator chose", [99], [], 5_500],
      ["is another database", [99, {}, undefined, "other"], []],
      ["was rewound together with its receiver", [120, { receiverId: "n1" }, superseded], ["WAL 8000"]],
      ["has only had its receiver's directory rewound", [150, { receiverId: "n1" }, superseded], []],
      ["has only had its receiver's node rewound", [120, {}, superseded], []],
    ];
    for (const [title, args, expected, chosenAt] of POSITIONS)
      it(`shows ${expected.length > 0 ? "a" : "no"} rewind if the database ${title}`, async () => {
        cluster.lineage = lineageAt(9, chosenAt);
        assert.equal((await offer(...args)).isRewound, args[2] === superseded);
        assert.deepEqual(rewinds(), expected);
      });

    it("shows a rewind although the database has since passed the lost positions", async () => {
      await offer(120, { receiverId: "n1" });
      await offer(200, { receiverId: "n1" }, superseded);
      assert.deepEqual(rewinds(), ["WAL 8000"]);
    });
  });
});
