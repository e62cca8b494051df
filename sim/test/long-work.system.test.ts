import assert from "node:assert/strict";
import type { Manager } from "@creel/manager";
import type { OperationsStarted } from "@creel/shared/api/cluster-volumes";
import type { ControlRequest } from "@creel/shared/gen/cluster/v1/control.ts";
import { NodeState, ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { DrainNode } from "@creel/shared/gen/cluster/v1/procedures.ts";
import { type Operation, Phase } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { OPERATIONS } from "@creel/shared/kinds/backups";
import { PROCEDURES } from "@creel/shared/kinds/procedures";
import { retire } from "../../cli/src/commands/node/retire.ts";
import { whyNotConverged } from "../src/checks/convergence.ts";
import type { Machine } from "../src/machine.ts";
import { VolumeSteps } from "../src/volume-steps.ts";
import { World } from "../src/world.ts";
import { runCommand } from "./commands.ts";

const TICK_MS = 100;
const TIMEOUT_MS = 20 * 60_000;
const SEEDS = process.env.CREEL_TEST_LONG ? Array.from({ length: 40 }, (_, i) => i + 1) : [1, 2];

/** A cluster with a database that writes all the time. */
class Database {
  readonly world: World;
  readonly steps: VolumeSteps;
  /** The number of writes that its volume must have. */
  writes = 0;
  /** The content of a backup that is being restored, until the database has started with it. */
  restored: number | undefined;

  constructor(seed: number) {
    this.world = new World(seed, { managers: 3, workers: 1 });
    this.steps = new VolumeSteps(this.world);
  }

  static async start(seed: number): Promise<Database> {
    const db = new Database(seed);
    await db.world.setUp();
    const mounts = [{ type: "volume", source: "data", target: "/data" }];
    const mode = { $case: "replicated", value: { replicas: 1 } } as const;
    const spec = ServiceSpec.fromPartial({
      name: "db",
      task: { container: { image: "db:1", mounts } },
      mode,
    });
    await db.control({ $case: "createService", value: { spec } });
    await db.pass(15_000);
    await db.call(db.leader.features.backups.init({ Repository: "/backups", Password: "secret" }));
    return db;
  }

  operation({ Operations }: OperationsStarted): Operation {
    return (
      this.leader
        .view()
        .of(OPERATIONS)
        .get(Operations[0]?.ID ?? "") ?? assert.fail("no operation")
    );
  }

  async ended(started: OperationsStarted): Promise<Operation> {
    await this.until("the operation ends", () => this.operation(started).phase >= Phase.PHASE_SUCCEEDED);
    return this.operation(started);
  }

  /** Kills the daemon, and waits until its node counts as down. */
  takeDown(machine: Machine): Promise<void> {
    machine.kill();
    return this.until(
      "it is down",
      () => this.leader.view().node(machine.id)?.status?.state === NodeState.NODE_STATE_DOWN,
    );
  }

  get home(): Machine | undefined {
    return this.world.machines.find(({ engine }) => engine.running().length > 0);
  }

  get leader(): Manager {
    return this.world.leader() ?? assert.fail("there is no leader");
  }

  async until(what: string, isDone: () => boolean): Promise<void> {
    const { world } = this;
    for (const end = world.time.now + TIMEOUT_MS; !isDone(); this.#write()) {
      await world.advance(TICK_MS);
      const failure = world.failure ?? (world.time.now > end ? `timed out: ${what}` : undefined);
      if (failure) assert.fail(`${failure}\n${world.trace.lines.slice(-40).join("\n")}`);
    }
  }

  pass(ms: number): Promise<void> {
    const end = this.world.time.now + ms;
    return this.until("time", () => this.world.time.now >= end);
  }

  settle(): Promise<void> {
    return this.until("the database runs", () => this.home !== undefined && !whyNotConverged(this.world));
  }

  async call<T>(request: Promise<T>): Promise<T> {
    const result = await this.world.waitFor(request, 60_000);
    return result ?? assert.fail(this.world.failure ?? "no answer");
  }

  async control(kind: ControlRequest["kind"]): Promise<void> {
    await this.call(this.leader.control({ kind }));
  }

  /** Kills the daemon of the leader or of another machine a moment from now, and starts it again. */
  async disturb(): Promise<void> {
    const { world } = this;
    await this.pass(world.randomInt(0, 4_000));
    const leader = world.machines.find(({ manager }) => manager?.leading);
    const victim = (world.chance(0.5) && leader) || world.pick(world.machines);
    victim.kill();
    await this.pass(world.randomInt(500, 12_000));
    victim.start();
  }

  /** Runs an operation to completion. It may fail under faults, and must then succeed without them. */
  async operate(
    start: (backups: Manager["features"]["backups"]) => Promise<OperationsStarted>,
  ): Promise<void> {
    for (const isDisturbed of [true, false]) {
      const id = (await this.call(start(this.leader.features.backups))).Operations[0]?.ID ?? "";
      if (isDisturbed) await this.disturb();
      const operation = () => this.world.view()?.of(OPERATIONS).get(id);
      await this.until(`operation ${id} ends`, () => (operation()?.phase ?? 0) >= Phase.PHASE_SUCCEEDED);
      const { phase, message } = operation() ?? {};
      await this.pass(10_000);
      await this.settle();
      if (phase === Phase.PHASE_SUCCEEDED) return;
      assert.ok(isDisturbed, `${message}`);
    }
  }

  /** Runs `creel node retire` on another manager. It may fail under faults, and must then succeed without them. */
  async retire(retired: Machine): Promise<void> {
    const { world } = this;
    for (const isDisturbed of [true, false]) {
      const asked = world.pick(world.managers().filter((machine) => machine !== retired));
      let outcome: string[] | Error | undefined;
      runCommand(world, asked, retire, ["--yes", retired.id]).then(
        (lines) => (outcome = lines),
        (error: Error) => (outcome = error),
      );
      if (isDisturbed) await this.disturb();
      await this.until("the retirement ends", () => outcome !== undefined);
      if (Array.isArray(outcome)) return assert.match(outcome.at(-1) ?? "", /is retired/);
      assert.ok(isDisturbed, outcome);
      // the retirement goes on without the command
      const procedures = () => world.view()?.of(PROCEDURES).list();
      await this.until(
        "it has ended",
        () => procedures()?.every(({ state }) => state !== "running") === true,
      );
      if (procedures()?.[0]?.state === "succeeded") return;
      await this.pass(10_000);
      await this.settle();
    }
  }

  #write(): void {
    const [home, second] = this.world.machines.flatMap((machine) =>
      machine.engine.running().map(() => machine),
    );
    assert.equal(second?.name, undefined, "the database runs twice");
    if (!home) return;
    const found = this.steps.contents.get(`${home.name}/data`) ?? 0;
    if (found === this.restored) this.restored = undefined;
    else assert.equal(found, this.writes, `the data on ${home.name}`);
    this.writes = found + 1;
    this.steps.contents.set(`${home.name}/data`, this.writes);
  }
}

describe("long work under faults", () => {
  it("a move and a restore outlast a node that counts as down, in each phase", async () => {
    const db = await Database.start(1);
    const { world } = db;
    const { backups } = db.leader.features;
    const others = world.machines.filter(({ manager }) => !manager?.leading);
    await db.ended(await db.call(backups.run("backup", ["data"])));
    for (const kind of ["move", "restore"])
      for (const phase of [Phase.PHASE_RUNNING, Phase.PHASE_INSTALLING, Phase.PHASE_STARTING]) {
        const target = others.find((each) => (each === db.home) === (kind === "restore")) ?? assert.fail();
        if (kind === "restore") db.restored = db.steps.snapshots[0]?.content;
        const started = await db.call(
          kind === "move"
            ? backups.move("data", { toNodeId: target.id })
            : backups.restore({ Volume: "data" }),
        );
        await db.until("the phase", () => db.operation(started).phase >= phase);
        await db.takeDown(target);
        await db.pass(20_000);
        target.start();
        const end = await db.ended(started);
        assert.equal(end.phase, Phase.PHASE_SUCCEEDED, `${kind} in phase ${phase}: ${end.message}`);
        await db.settle();
      }

    // the source of a move is lost permanently
    const source = db.home ?? assert.fail();
    const move = await db.call(backups.move("data", {}));
    source.powerOff();
    await db.until("the move waits", () => /waiting for it/.test(db.operation(move).message));
    db.restored = db.steps.snapshots[0]?.content;
    const end = await db.ended(await db.call(backups.restore({ Volume: "data" })));
    assert.deepEqual(
      [end.phase, db.operation(move).message],
      [Phase.PHASE_SUCCEEDED, "it was cancelled for a restore"],
    );
    world.end();
  });

  it("a prune gives way to a restore, and runs afterwards", async () => {
    const db = await Database.start(1);
    const { backups } = db.leader.features;
    await db.ended(await db.call(backups.run("backup", ["data"])));
    const prune = await db.call(backups.run("prune", []));
    await db.until("it prunes", () => db.operation(prune).phase === Phase.PHASE_RUNNING);
    const restored = await db.ended(await db.call(backups.restore({ Volume: "data", To: "copy" })));
    const pruned = await db.ended(prune);
    assert.deepEqual([restored.phase, pruned.phase], [Phase.PHASE_SUCCEEDED, Phase.PHASE_SUCCEEDED]);
    assert.ok(restored.phaseSince < pruned.phaseSince);
    db.world.end();
  });

  it("the leader retires itself with no client attached", async () => {
    const db = await Database.start(1);
    const { world } = db;
    const { nodeId } = db.leader;
    const successorId = world.machines.find(({ manager }) => !manager)?.id;
    await db.control({
      $case: "drainNode",
      value: DrainNode.fromPartial({ nodeId, successorId, retire: true, timeout: 300_000 }),
    });
    await db.until(
      "it is retired",
      () => world.view()?.of(PROCEDURES).get("retirement-1")?.state === "succeeded",
    );
    assert.equal(world.view()?.node(nodeId), undefined);
    assert.equal(
      world
        .view()
        ?.nodes()
        .filter(({ manager }) => manager).length,
      3,
    );
    world.end();
  });

  for (const seed of SEEDS)
    it(`backs up, moves, restores and retires without losing a write (seed ${seed})`, async () => {
      const db = await Database.start(seed);
      const { world } = db;
      await db.operate((backups) => backups.run("backup", ["data"]));
      const first = db.home;
      await db.operate((backups) => backups.move("data", {}));
      assert.notEqual(db.home?.name, first?.name);

      const snapshot = db.steps.snapshots.find(({ volume }) => volume === "data") ?? assert.fail("no backup");
      db.restored = snapshot.content;
      await db.operate((backups) => backups.restore({ Volume: "data", Snapshot: snapshot.id }));
      assert.ok(snapshot.content > 0);
      assert.equal(db.restored, undefined, "it has started with the backup's data");

      const retired = db.home ?? assert.fail("the database does not run");
      await db.retire(retired);
      retired.powerOff();
      world.machines.splice(world.machines.indexOf(retired), 1);
      await db.settle();
      assert.equal(world.view()?.node(retired.id), undefined);
      assert.equal(world.managers().length, 3, "a worker has taken a manager's place");
      const written = db.writes;
      await db.pass(30_000);
      assert.ok(db.writes >= written + 290, "the database has run all the time");
      world.end();
    });
});
