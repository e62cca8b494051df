// Common VM events: reboots, stalls, clock corrections and restores from a snapshot.

import assert from "node:assert/strict";
import { UpdateCluster } from "@creel/shared/gen/cluster/v1/control.ts";
import { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Machine } from "../machine.ts";
import type { Size, World } from "../world.ts";
import { Application } from "./application.ts";
import type { Scenario } from "./scenario.ts";

const HOUR = 3_600_000;
const THREE: Size = { managers: 3, workers: 0 };

function scenario(
  name: string,
  size: Size,
  test: (application: Application, world: World) => Promise<void>,
): Scenario {
  return {
    name,
    async run() {
      const seed = Number(process.env.CREEL_TEST_SEED ?? 1);
      const application = await Application.start(seed, size, (world) =>
        world.machine(`node${world.machines.length}`),
      );
      const { world } = application;
      await test(application, world).catch((error: Error) => world.fail(error.stack ?? error.message));
      world.end();
      return world;
    },
  };
}

const leaderOf = (world: World): Machine | undefined =>
  world.machines.find(({ manager }) => manager?.leading);

async function create(
  application: Application,
  name: string,
  more: Parameters<typeof ServiceSpec.fromPartial>[0] = {},
): Promise<void> {
  const spec = ServiceSpec.fromPartial({
    name,
    task: { container: { image: "app:1" } },
    mode: { $case: "replicated", value: { replicas: 1 } },
    ...more,
  });
  await application.control({ $case: "createService", value: { spec } });
}

const shutdowns = [THREE, { managers: 1, workers: 2 }].map((size) =>
  scenario(
    `an orderly reboot of the leader of ${size.managers} costs no replica and raises no alert`,
    size,
    async (application, world) => {
      const machine = world.machine("node1");
      void machine.shutDown();
      await world.advance(120_000, () => {
        assert.ok(application.containers(/^web\./).length >= 6);
        return false;
      });
      assert.equal(machine.isRunning, false);
      machine.start();
      await world.advance(60_000);
      assert.deepEqual([...application.alerts(), ...application.problems()], []);
      assert.equal(application.containers(/^agent\./).length, 3);
    },
  ),
);

const clockSteps = [2 * HOUR, -2 * HOUR, 400 * 24 * HOUR].map((skew) =>
  scenario(
    `restarts and jobs continue after the correction of a clock that was off by ${skew / HOUR} hours`,
    { managers: 1, workers: 0 },
    async (application, world) => {
      const { home } = application;
      let runs = 0;
      home.engine.onStart = ({ id, name }) => {
        if (!name.startsWith("minutely")) return;
        runs++;
        world.time.after(1_000, () => home.engine.exit(id, 0));
      };
      await create(application, "minutely", {
        labels: { "creel.schedule": "* * * * *" },
        mode: { $case: "replicatedJob", value: { totalCompletions: 1, maxConcurrent: 1 } },
      });
      home.powerOff();
      home.skew = skew;
      home.start();
      await world.advance(90_000);
      const web = application.containers(/^web\./);
      home.skew = 0;
      home.engine.exit(application.containers(/^db\./).join(), 1);
      await world.advance(15_000);
      assert.equal(application.containers(/^db\./).length, 1);
      runs = 0;
      await world.advance(180_000);
      assert.equal(runs, 3);
      assert.deepEqual(application.containers(/^web\./), web);
    },
  ),
);

export const cheapMachines: Scenario[] = [
  ...shutdowns,
  ...clockSteps,
  scenario(
    "a node that stays away after its shutdown raises an alert, and its database comes back with it",
    THREE,
    async (application, world) => {
      const down = (): string[] => application.alerts().filter((text) => text.startsWith("node3"));
      void application.home.shutDown();
      await world.advance(4 * 60_000);
      assert.deepEqual(down(), []);
      await world.advance(2 * 60_000);
      assert.match(down().join(), /^node3 is down.*orderly shutdown/s);
      application.home.start();
      await world.advance(20_000);
      assert.equal(application.containers(/^db\./, [application.home]).length, 1);
    },
  ),
  scenario(
    "status names a wrong clock, and its node gives up the leadership",
    THREE,
    async (application, world) => {
      world.machine("node1").skew = 2 * HOUR;
      await world.advance(150_000);
      assert.deepEqual(application.problems(), ["the clock of node1 differs from the others"]);
      assert.match(application.alerts().join(), /node1 is 120 minutes ahead of/);
      assert.notEqual(leaderOf(world)?.name ?? "node1", "node1");
    },
  ),
  scenario(
    "managers whose fsyncs outlast the election timeout elect a leader and schedule",
    THREE,
    async (application, world) => {
      for (const { disk } of world.machines) disk.syncMs = () => 4_000;
      world.machine("node1").kill();
      await world.advance(10_000);
      world.machine("node1").start();
      await world.advance(150_000);
      const terms = world.logChecker.leaders.size;
      await create(application, "late");
      await world.advance(90_000);
      assert.equal(application.containers(/^late\./).length, 1);
      assert.equal(world.logChecker.leaders.size, terms);
      assert.deepEqual(
        application.problems().sort(),
        world.machines.map(({ name }) => `the disk of ${name} is slow`),
      );
      for (const { disk } of world.machines) disk.syncMs = () => 2;
      await world.advance(120_000);
      assert.deepEqual(application.problems(), []);
    },
  ),
  scenario("ElectionTick delays an election", THREE, async (application, world) => {
    const { spec, meta } = world.view()?.cluster() ?? assert.fail();
    const value = UpdateCluster.fromPartial({ version: meta?.version, spec: { ...spec, electionTick: 80 } });
    await application.control({ $case: "updateCluster", value });
    await world.advance(5_000);
    leaderOf(world)?.powerOff();
    await world.advance(15_000);
    assert.equal(leaderOf(world)?.name, undefined);
    await world.advance(90_000);
    assert.ok(leaderOf(world));
  }),
  scenario(
    "a manager that is restored from a VM snapshot joins as a new member",
    THREE,
    async (application, world) => {
      const machine = world.machine("node2");
      const memberId = (): number => world.view()?.node(machine.id)?.manager?.raftId ?? 0;
      const [before, snapshot] = [memberId(), machine.disk.native.crash(0)];
      await create(application, "later");
      await world.advance(5_000);
      machine.powerOff();
      [machine.disk.native, machine.isRestored] = [snapshot, true];
      // so that a heartbeat reaches it before any new entry, which would fill the gap
      machine.engine.unresponsive = true;
      world.time.after(2_000, () => {
        machine.engine.unresponsive = false;
      });
      machine.start();
      await world.advance(90_000);
      assert.notEqual(memberId(), before);
      assert.ok(world.leader()?.metrics().raft.voters.includes(memberId()));
      assert.ok(machine.manager?.view().serviceByName("later"));
      assert.deepEqual(application.problems(), []);
    },
  ),
];
