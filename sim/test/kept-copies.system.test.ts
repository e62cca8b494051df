// docs/data/kept-copies.md and snapshots.md: the data that stays through a stack's removal, and through a prune after a rewind.
import assert from "node:assert/strict";
import { type ControlRequest, UpdateService } from "@creel/shared/gen/cluster/v1/control.ts";
import { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { RemoveStack } from "@creel/shared/gen/cluster/v1/procedures.ts";
import { STANDBY_COPIES } from "@creel/shared/kinds/standby";
import { STACK_LABEL } from "@creel/shared/stack";
import { keptCopyRisks } from "../../manager/src/features/data/kept-copies/report.ts";
import { SnapshotWorkload } from "../src/snapshots/run.ts";
import { World } from "../src/world.ts";

describe("kept copies:", () => {
  let world: World;
  let workload: SnapshotWorkload;
  beforeEach(async () => {
    world = new World(1, { managers: 1, workers: 2 }, 5_000);
    workload = new SnapshotWorkload(world);
    await workload.start({ "creel.standby": "10s", [STACK_LABEL]: "shop" });
  });
  afterEach(() => {
    world.end();
    assert.equal(world.failure, undefined, world.trace.lines.slice(-40).join("\n"));
  });

  const leader = () => world.leader() ?? assert.fail("there is no leader");
  async function request(kind: NonNullable<ControlRequest["kind"]>): Promise<void> {
    assert.ok(await workload.command(kind.$case, (manager) => manager.control({ kind })));
    await world.advance(60_000);
  }
  const listed = async () => (await world.waitFor(leader().features.keptCopies.list(), 30_000)) ?? [];

  it("down -v keeps the volume that a promotion has left, and the next deployment starts empty", async () => {
    const home = workload.writer ?? assert.fail("the database does not run");
    const { spec } = leader().view().serviceByName("db") ?? assert.fail();
    await workload.command("failover promote", ({ features }) => features.failover.promote("db", false));
    const writes = [...workload.steps.volume(home, "db").writes];
    assert.ok(writes.length > 0 && workload.writer !== home);

    // the operator discards the live data, and with it the writes that only its standby copy has
    workload.checker.giveUp(Array.from({ length: 1_000 }, (_, i) => i).filter((i) => !writes.includes(i)));
    const value = RemoveStack.fromPartial({ stack: "shop", volumes: { declared: ["db"] } });
    await request({ $case: "removeStack", value });
    const [copy, ...others] = await listed();
    assert.deepEqual([copy?.Of, copy?.NodeID, others], [["db"], home.id, []]);
    assert.deepEqual(workload.steps.volume(home, copy?.Name ?? "").writes, writes);

    await request({ $case: "createService", value: { spec } });
    assert.ok(workload.live.length > 0 && !workload.live.some((each) => writes.includes(each)));
  });

  for (const startedEmpty of [false, true])
    it(`the copy from before a shrink ${startedEmpty ? "asks for a choice if a task starts empty and fills the volume" : "stays without a warning once the data has regrown"}`, async () => {
      const reasons = async () => (await listed()).map(({ Reason }) => Reason);
      await world.advance(180_000);
      if (!startedEmpty) workload.checker.giveUp(workload.live);
      workload.live.splice(0);
      await world.advance(20_000);
      assert.deepEqual(await reasons(), ["shrunk"]);
      const { steps } = workload;
      const { observe } = steps;
      steps.observe = (step, work) => {
        const result = observe(step, work);
        for (const offer of result.captured?.offers ?? []) offer.startedEmpty = startedEmpty;
        return result;
      };
      await world.advance(15_000);
      steps.observe = observe;
      await world.advance(180_000);
      const warns = keptCopyRisks(leader().view()).some(({ Kind }) => Kind === "data-shrunk");
      assert.deepEqual([await reasons(), warns], startedEmpty ? [["emptied"], true] : [["shrunk"], false]);
    });

  it("the copy from before a shrink outlasts later and larger ones if an older backup was restored", async () => {
    async function wipeAfter(ms: number): Promise<void> {
      await world.advance(ms);
      workload.checker.giveUp(workload.live);
      workload.live.splice(0);
      await world.advance(20_000);
    }
    await world.advance(60_000);
    await workload.command("backup run", ({ features }) => features.backups.run("backup", ["db"]));
    await wipeAfter(120_000);
    const [first = assert.fail("no copy is kept")] = await listed();
    assert.ok(
      await workload.command("restore", ({ features }) => features.backups.restore({ Volume: "db" })),
    );
    workload.chooseLiveData();
    for (const ms of [300_000, 400_000]) await wipeAfter(ms);
    const copies = await listed();
    assert.equal(copies.find(({ ID }) => ID === first.ID)?.Reason, "newer");
    assert.equal(copies.filter(({ Reason }) => Reason === "shrunk").length, 1);
  });

  for (const isWiped of [true, false])
    it(`a move before the next refresh ${isWiped ? "keeps the standby copy of a wiped volume" : "deletes the former standby copy"}`, async () => {
      await world.advance(600_000);
      const { id, meta, spec } = leader().view().serviceByName("db") ?? assert.fail();
      const slow = { ...spec, labels: { ...spec.labels, "creel.standby": "1h" } };
      await request({
        $case: "updateService",
        value: UpdateService.fromPartial({ id, version: meta?.version, spec: slow }),
      });
      if (isWiped) workload.checker.giveUp(workload.live.splice(0));
      assert.ok(await workload.command("move", ({ features }) => features.backups.move("db", {})));
      await world.advance(10_000);
      const standbys = (await listed()).filter(({ Name }) => Name === "").map(({ Reason }) => Reason);
      assert.deepEqual([standbys, leader().view().of(STANDBY_COPIES).size], [isWiped ? ["shrunk"] : [], 1]);
    });

  it("a manager that returns from a snapshot keeps the volume of a service that it has forgotten", async () => {
    const [manager = assert.fail(), worker = assert.fail()] = world.machines;
    async function create(name: string, labels: Record<string, string> = {}): Promise<void> {
      const mounts = [{ type: "volume", source: name, target: "/data" }];
      const spec = ServiceSpec.fromPartial({
        ...{ name, labels, mode: { $case: "replicated", value: { replicas: 1 } } },
        task: { container: { image: "db:1", mounts }, placement: { constraints: [`node.id==${worker.id}`] } },
      });
      await request({ $case: "createService", value: { spec } });
    }
    /** The volumes that a prune on the worker deletes, or skips as kept copies. */
    const unused = () =>
      ["removed", "again", "new", "cache"].flatMap((name) => {
        const need = worker.needs.volumes.find((each) => each.name === name);
        return need && !need.isKept ? [] : `${need ? "keeps" : "deletes"} ${name}`;
      });
    for (const name of ["removed", "again"]) {
      await create(name);
      await request({ $case: "removeService", value: leader().view().serviceByName(name)?.id ?? "" });
    }
    workload.snapshot(manager);
    await create("again");
    await create("new");
    await create("cache", { "creel.volumes": "anywhere" });
    await workload.rewind(manager, true);
    await world.advance(120_000);
    assert.deepEqual(unused(), ["deletes removed", "keeps again", "keeps new", "deletes cache"]);
    const forgotten = async () =>
      (await listed()).flatMap(({ Name, Reason }) => (Reason === "forgotten" ? Name : []));
    assert.deepEqual((await forgotten()).sort(), ["again", "new"]);
    assert.ok(!worker.engine.containers.values().some(({ spec }) => spec.mounts[0]?.source === "new"));

    await create("again");
    await create("new");
    assert.deepEqual([unused(), await forgotten()], [["deletes removed", "deletes cache"], []]);
  });
});
