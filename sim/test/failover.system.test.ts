import assert from "node:assert/strict";
import { UpdateService } from "@creel/shared/gen/cluster/v1/control.ts";
import { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { Deploy } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { FAILOVERS } from "@creel/shared/kinds/failover";
import { Databases } from "../src/failover/databases.ts";
import type { Machine } from "../src/machine.ts";
import { World } from "../src/world.ts";

describe("automatic failover", () => {
  let world: World;
  let databases: Databases;
  let home: Machine;
  async function setUp(managers: number): Promise<void> {
    world = new World(3, { managers, workers: 0 }, 5_000);
    databases = new Databases(world);
    await world.setUp();
    await databases.create("2m");
    home = databases.writerOf("db") ?? assert.fail(world.failure);
  }
  beforeEach(() => setUp(3));
  afterEach(() => {
    world.end();
    assert.equal(world.failure, undefined, world.trace.lines.slice(-40).join("\n"));
  });

  const leader = () => world.leader() ?? assert.fail("there is no leader");
  const done = async <T>(work: Promise<T>) => (await world.waitFor(work, 30_000)) as T;
  const others = () => world.machines.filter((each) => each !== home);
  const place = () => databases.writerOf("db")?.name;
  const hasMoved = () => ![undefined, home.name].includes(place());
  const state = async () =>
    (await done(leader().features.failover.list())).find(({ Service }) => Service === "db");
  const problems = async (kind: string) =>
    (await done(leader().monitor.status())).Problems.filter(
      ({ Kind, Subject }) => Kind === kind && Subject.Name === "db",
    );
  const plan = async () => (await done(leader().features.whatIf.nodeFailures(home.id)))[0]!;
  function link(how: "block" | "unblock"): void {
    for (const { name } of others()) {
      world.network[how](home.name, name);
      world.network[how](name, home.name);
    }
  }
  async function relabel(labels: Record<string, string>): Promise<void> {
    const { id, meta, spec } = leader().view().serviceByName("db")!;
    const value = UpdateService.fromPartial({ id, version: meta?.version, spec: { ...spec, labels } });
    await done(leader().control({ kind: { $case: "updateService", value } }));
    await world.advance(10_000);
  }

  it("stops a cut-off writer, restores within a minute, and says what is missing until that is acknowledged", async () => {
    link("block");
    await world.advance(60_000, hasMoved);
    assert.ok(hasMoved());
    link("unblock");
    await databases.awaitProtection(180_000);
    const [problem] = await problems("failed-over");
    assert.match(
      `${problem?.Summary}; ${problem?.Causes}`,
      new RegExp(`writes from 2026.* to 2026.*on ${home.name}, in volume db`),
    );
    assert.ok(home.engine.volumes.has("db") && hasMoved());
    await done(leader().features.failover.acknowledge("db"));
    await world.advance(5_000);
    assert.deepEqual(await problems("failed-over"), []);
  });

  for (const failover of ["2m", "off"])
    it(`advises a manual restore for a lost node only without failover: ${failover}`, async () => {
      await relabel({ ...leader().view().serviceByName("db")?.spec.labels, "creel.failover": failover });
      link("block");
      await world.advance(10_000);
      let causes = "";
      for (let second = 0; second < 50; second++) {
        const { Problems } = await done(leader().monitor.status());
        causes += Problems.flatMap(({ Causes }) => Causes).join("\n");
        await world.advance(1_000, hasMoved);
      }
      assert.equal(/creel backup restore db\b/.test(causes), failover === "off");
      assert.equal(
        /volume db is on \S+, which is down: it has automatic failover/.test(causes),
        failover !== "off",
      );
    });

  it("restarts nothing in elections, or while creeld is stopped for five minutes", async () => {
    const tasks = home.engine.running();
    for (const machine of world.machines) {
      machine.kill();
      await world.advance(12_000);
      machine.start();
      await world.advance(20_000);
    }
    await done(home.stopDaemon());
    await world.advance(300_000);
    home.start();
    await databases.awaitProtection(120_000);
    assert.deepEqual(home.engine.running(), tasks);

    await world.advance(15_000);
    home.powerOff();
    await world.advance(60_000, hasMoved);
    assert.ok(hasMoved(), "the long term has ended with creeld's return");
  });

  describe("on a node whose creeld or engine has failed", () => {
    async function loseCreeld(ms: number): Promise<void> {
      const tasks = home.engine.running();
      home.kill();
      await world.advance(ms);
      assert.deepEqual(home.engine.running(), tasks);
    }
    async function assertNoFailover(tasks: string[]): Promise<void> {
      home.start();
      await databases.awaitProtection(120_000);
      assert.deepEqual([home.engine.running(), leader().view().of(FAILOVERS).size], [tasks, 0]);
    }

    it("keeps the service running, and says why it does not fail over", async () => {
      const tasks = home.engine.running();
      await loseCreeld(100_000);
      assert.match(JSON.stringify(await state()), /waiting.*still get traffic.*check creeld/);
      await assertNoFailover(tasks);
    });

    it("keeps the service running while creeld crashes at any point of its start", async () => {
      const tasks = home.engine.running();
      for (const ms of [0, 5, 20, 50, 100, 200, 500, 1_000, 2_000, 4_000]) {
        await loseCreeld(45_000);
        home.start();
        await world.advance(ms);
      }
      await assertNoFailover(tasks);
    });

    for (const hasCreeld of [true, false])
      it(`keeps the service running if the engine hangs for good ${hasCreeld ? "beside" : "without"} creeld`, async () => {
        const tasks = home.engine.running();
        home.engine.unresponsive = true;
        if (!hasCreeld) home.kill();
        await world.advance(100_000);
        home.engine.unresponsive = false;
        await assertNoFailover(tasks);
      });

    it("keeps the service running after the extended term of a graceful stop", async () => {
      await relabel({ "creel.standby": "20s", "creel.failover": "1h" });
      await done(home.stopDaemon());
      await loseCreeld(700_000);
      const failedAt = world.time.now;
      home.powerOff();
      await world.advance(60_000, hasMoved);
      await world.advance(5_000);
      const failover = leader().view().list(FAILOVERS)[0];
      assert.ok(failover && failover.stoppedAt >= failedAt, "the reported loss ends with the last write");
    });

    it("mentions the extended term if the container exits after a graceful stop", async () => {
      await relabel({ "creel.standby": "20s", "creel.failover": "1h" });
      await done(home.stopDaemon());
      await loseCreeld(60_000);
      for (const id of home.engine.containers.keys()) home.engine.exit(id, 1);
      await world.advance(120_000);
      assert.match(JSON.stringify(await state()), /waiting.*check creeld.*10 minutes.*promote --accept-loss/);
      await world.advance(600_000, hasMoved);
      assert.ok(hasMoved());
    });

    const failures: Record<string, () => void> = {
      "loses power": () => home.powerOff(),
      "is cut off": () => link("block"),
      "loses its overlay network": () => world.network.setOverlayClosed(home.name, true),
      "has a read-only disk": () => Object.assign(home.engine, { diskCondition: "read-only" }),
      "loses the container": () => {
        for (const id of home.engine.containers.keys()) home.engine.exit(id, 1);
      },
    };
    for (const [failure, cause] of Object.entries(failures))
      it(`fails over if the node then ${failure}`, async () => {
        await relabel({ "creel.standby": "20s", "creel.failover": "1h" });
        await loseCreeld(100_000);
        cause();
        await world.advance(90_000, hasMoved);
        assert.ok(hasMoved());
      });

    it("refuses a manual restore, and stops the old writer after a forced one", async () => {
      await loseCreeld(70_000);
      const restore = (AcceptLoss: boolean) =>
        leader().features.backups.restore({ Volume: "db", AcceptLoss });
      await done(assert.rejects(restore(false), /is still running, and has newer data/));
      // such a restore does not wait for the lease
      for (const { engine } of others()) engine.onStart = () => {};
      await done(restore(true));
      await world.advance(45_000);
      assert.ok(
        hasMoved() &&
          !home.engine.running().some((id) => leader().view().record(id)?.group.serviceName === "db"),
      );
    });

    it("stops the old writer before a forced promotion", async () => {
      await loseCreeld(70_000);
      await done(leader().features.failover.promote("db", true));
      await world.advance(60_000, hasMoved);
      assert.ok(hasMoved());
    });

    for (const reason of ["the copy is too old", "the label is removed"])
      it(`ends the lease once ${reason}, so the service survives the loss of quorum`, async () => {
        await loseCreeld(reason === "the copy is too old" ? 200_000 : 30_000);
        if (reason === "the label is removed") await relabel({ "creel.standby": "20s" });
        others()[0]?.powerOff();
        await world.advance(90_000);
        assert.equal(place(), home.name);
      });
  });

  it("gives an orderly shutdown ten minutes, and loses no write", async () => {
    await done(home.shutDown());
    await world.advance(580_000, hasMoved);
    assert.equal(place(), undefined);
    await world.advance(60_000, hasMoved);
    assert.ok(hasMoved() && databases.lossless.has("db"));
    await world.advance(5_000);
    assert.match(String((await problems("failed-over"))[0]?.Summary), /no write was lost/);
  });

  for (const condition of ["read-only", "failed"] as const)
    it(`leaves a ${condition} disk, with all writes if they can be read`, async () => {
      home.engine.diskCondition = condition;
      await world.advance(40_000, hasMoved);
      assert.deepEqual([hasMoved(), databases.lossless.has("db")], [true, condition === "read-only"]);
      await world.advance(5_000);
      assert.match(
        String((await problems("failed-over"))[0]?.Summary),
        condition === "failed" ? /may be missing/ : /no write was lost/,
      );
    });

  it("restores from a read-only disk by hand, without loss", async () => {
    await relabel({ "creel.standby": "20s" });
    home.engine.diskCondition = "read-only";
    await world.advance(60_000);
    await done(leader().features.backups.restore({ Volume: "db", OnlyIfLost: true }));
    await world.advance(30_000, hasMoved);
    assert.ok(hasMoved() && databases.lossless.has("db"));
  });

  it("promotes a standby on request, and only with a last copy", async () => {
    databases.steps.failing = "capture";
    await done(leader().features.failover.promote("db", false));
    await world.advance(50_000);
    assert.equal(place(), home.name);
    databases.steps.failing = undefined;
    await done(leader().features.failover.promote("db", false));
    await world.advance(20_000, hasMoved);
    assert.ok(hasMoved() && databases.lossless.has("db"));
  });

  it("lets the lease of a cut-off writer end before a forced promotion", async () => {
    link("block");
    await world.advance(25_000);
    await done(assert.rejects(leader().features.failover.promote("db", false), /--accept-loss/));
    await done(leader().features.failover.promote("db", true));
    await world.advance(40_000, hasMoved);
    assert.ok(hasMoved());
  });

  it("does not count a power cut of all nodes as loss", async () => {
    for (const machine of world.machines) machine.powerOff();
    await world.advance(3_600_000);
    for (const machine of others()) machine.start();
    await world.advance(640_000, hasMoved);
    assert.ok(hasMoved());
  });

  it("copies a pinned service, and never stops it", async () => {
    const spec = ServiceSpec.fromPartial({
      name: "pinned",
      labels: { "creel.standby": "20s", "creel.failover": "2m" },
      task: {
        container: { image: "db:1", mounts: [{ type: "volume", source: "pinned", target: "/data" }] },
        placement: { constraints: [`node.hostname==${home.name}`] },
      },
      mode: { $case: "replicated", value: { replicas: 1 } },
    });
    await done(leader().control({ kind: { $case: "createService", value: { spec } } }));
    await world.advance(40_000);
    const volumes = await done(leader().features.backups.volumes(false));
    assert.ok(volumes.find(({ Name }) => Name === "pinned")?.Standby);
    home.kill();
    await world.advance(90_000);
    assert.equal(databases.writerOf("pinned")?.name, home.name);
  });

  it("keeps the service running when two managers die one after the other", async () => {
    others()[0]?.powerOff();
    await world.advance(30_000);
    assert.match(JSON.stringify(await state()), /not ready.*would lose their quorum/);
    const deploy = Deploy.fromPartial({
      content: { services: [{ spec: leader().view().serviceByName("db")?.spec }] },
    });
    assert.match(leader().features.policy.ineffectiveIn(deploy, false).join(), /no service will fail over/);
    assert.deepEqual(leader().features.policy.ineffectiveIn(deploy, true), [], "--strict still deploys");
    others()[1]?.powerOff();
    await world.advance(90_000);
    assert.equal(place(), home.name);
  });

  it("does not stop a cut-off service whose copy is too old", async () => {
    databases.steps.failing = "capture";
    await world.advance(150_000);
    link("block");
    await world.advance(90_000);
    assert.deepEqual([place(), (await state())?.State], [home.name, "blocked"]);
  });

  for (const role of ["leader", "follower"])
    it(`waits for a ${role} that loses its network after it has announced a reboot`, async () => {
      const leading = () => world.machines.find(({ manager }) => manager === leader())!;
      for (let elections = 0; (leading() === home) !== (role === "leader"); elections++) {
        assert.ok(elections < 20);
        const machine = leading();
        await done(machine.stopDaemon());
        await world.advance(5_000);
        machine.start();
        await world.advance(20_000);
      }
      await databases.awaitProtection(120_000);
      await done(home.expectShutdown());
      link("block");
      await done(home.shutDown());
      await world.advance(300_000, hasMoved);
      link("unblock");
      home.start();
      await databases.awaitProtection(120_000);
      assert.equal(place(), home.name);
      assert.equal(leader().view().of(FAILOVERS).size, 0);
    });

  it("keeps the database running and protects it again if an announced reboot never comes", async () => {
    const isShuttingDown = () => leader().view().node(home.id)?.status?.shuttingDown;
    const tasks = home.engine.running();
    await done(home.expectShutdown());
    await world.advance(110_000);
    assert.ok(isShuttingDown());
    await world.advance(20_000);
    assert.ok(!isShuttingDown());
    assert.deepEqual(home.engine.running(), tasks);
    await databases.awaitProtection(120_000);
    home.powerOff();
    await world.advance(60_000, hasMoved);
    assert.ok(hasMoved());
  });

  it("waits for a node that boots slowly after a power cut of all", async () => {
    for (const machine of world.machines) machine.powerOff();
    for (const machine of others()) machine.start();
    await world.advance(240_000);
    home.start();
    await databases.awaitProtection(120_000);
    assert.equal(leader().view().of(FAILOVERS).size, 0);
  });

  it("refuses a copy that is too old, until the label allows it", async () => {
    databases.steps.failing = "capture";
    await world.advance(118_000);
    assert.equal((await state())?.State, "not ready");
    home.powerOff();
    await world.advance(90_000);
    assert.equal(place(), undefined);
    assert.match(
      String((await problems("failover-blocked"))[0]?.Causes),
      /would lose more than creel.failover allows/,
    );
    assert.equal((await problems("failover-blocked"))[0]?.CausedBy, undefined, "it has an alert of its own");
    await relabel({ "creel.standby": "20s", "creel.failover": "1h" });
    assert.ok(hasMoved());
  });

  it("goes on with the newest data if the node returns during the restore", async () => {
    databases.steps.hanging = "unpack";
    link("block");
    await world.advance(70_000);
    assert.equal((await state())?.State, "restoring");
    link("unblock");
    await databases.awaitProtection(120_000);
    assert.equal(place(), home.name);
  });

  it("refreshes a copy again whose node died in the middle of a refresh", async () => {
    const copy = async () =>
      (await done(leader().features.backups.volumes(false))).find(({ Name }) => Name === "db")!.Standby!;
    const spare = world.machine((await copy()).Node);
    databases.steps.hanging = "receive";
    await world.advance(25_000);
    spare.powerOff();
    databases.steps.hanging = undefined;
    await world.advance(20_000);
    spare.start();
    const back = world.time.now;
    await world.advance(30_000);
    assert.ok(Date.parse((await copy()).At) > back);
  });

  it("does not repeat a restore that the operator has cancelled", async () => {
    databases.steps.hanging = "unpack";
    home.powerOff();
    await world.advance(70_000);
    for (const { ID } of await done(leader().features.backups.operations()))
      await done(leader().features.backups.cancel(ID));
    databases.steps.hanging = undefined;
    await world.advance(120_000);
    assert.deepEqual([place(), (await state())?.State], [undefined, "blocked"]);
  });

  it("still fails over after a manual restore has superseded a stalled one and was rejected", async () => {
    world.end();
    await setUp(5);
    const { backups } = leader().features;
    const spare = world.machine(
      (await done(backups.volumes(false))).find(({ Name }) => Name === "db")!.Standby!.Node,
    );
    databases.steps.hanging = "unpack";
    home.powerOff();
    await world.advance(70_000);
    assert.equal((await state())?.State, "restoring");
    spare.powerOff();
    await world.advance(35_000);
    await done(assert.rejects(leader().features.backups.restore({ Volume: "db", Snapshot: "typo" })));
    databases.steps.hanging = undefined;
    spare.start();
    await world.advance(120_000, hasMoved);
    assert.equal(place(), spare.name);
  });

  for (const hasLabel of [true, false])
    it(`${hasLabel ? "stops" : "with the label removed, keeps"} the service without a majority`, async () => {
      if (!hasLabel) await relabel({});
      for (const machine of others()) machine.powerOff();
      await world.advance(60_000);
      assert.equal(place(), hasLabel ? undefined : home.name);
      for (const machine of others()) machine.start();
      await world.advance(60_000);
      assert.equal(place(), home.name);
      const why = await done(leader().why("service", leader().view().serviceByName("db")!.id));
      assert.equal(/failover lease expired/.test(JSON.stringify(why)), hasLabel);
    });

  it("is foreseen by the plan, as are a missing label, capacity and quorum", async () => {
    const outcome = async (name = "db") =>
      JSON.stringify((await plan()).Services.find(({ Name }) => Name === name));
    assert.match(await outcome(), /fails over.*on node\d/);
    assert.partialDeepStrictEqual((await plan()).Data, [{ Name: "db", Source: "standby", LossSeconds: 50 }]);

    const spec = ServiceSpec.fromPartial({
      name: "large",
      task: { container: { image: "web:1" }, reservations: { memoryBytes: 10e9 } },
      mode: { $case: "replicated", value: { replicas: 3 } },
    });
    await done(leader().control({ kind: { $case: "createService", value: { spec } } }));
    await relabel({ "creel.standby": "20s" });
    assert.match(await outcome(), /"down".*add the label creel.failover/);
    assert.match(await outcome("large"), /stays up.*2 of 3 replicas.*add a node/);
    assert.partialDeepStrictEqual(await plan(), { HasCapacity: false, KeepsQuorum: true });

    others()[0]?.powerOff();
    await world.advance(30_000);
    assert.equal((await plan()).KeepsQuorum, false);
    assert.match(await outcome(), new RegExp(`"repair or replace ${others()[0]?.name}"`));
  });
});
