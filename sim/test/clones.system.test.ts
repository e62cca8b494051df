import assert from "node:assert/strict";
import { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Machine } from "../src/machine.ts";
import { World } from "../src/world.ts";

const SEED = Number(process.env.CREEL_TEST_SEED ?? 1);

describe(`a copy of a worker's machine (seed ${SEED})`, () => {
  let world: World;
  let original: Machine;
  let copy: Machine;

  const done = async <T>(work: Promise<T>) => (await world.waitFor(work, 30_000)) as T;
  const leader = () => world.leader() ?? assert.fail("there is no leader");
  const problems = async () => (await done(leader().monitor.status())).Problems;
  const runsOn = () =>
    world.machines.filter(({ engine }) => engine.running().length > 0).map(({ name }) => name);
  async function start(machine: Machine): Promise<void> {
    machine.start();
    await world.advance(40_000);
  }
  async function powerOff(machine: Machine): Promise<void> {
    machine.powerOff();
    await world.advance(40_000);
  }
  async function changeLeader(): Promise<void> {
    const machine =
      world.machines.find(({ manager }) => manager?.leading) ?? assert.fail("there is no leader");
    await powerOff(machine);
    await start(machine);
  }

  beforeEach(async () => {
    world = new World(SEED, { managers: 3, workers: 1 });
    await world.setUp();
    original = world.machine("node4");
    const spec = ServiceSpec.fromPartial({
      name: "db",
      task: {
        container: { image: "db:1", mounts: [{ type: "volume", source: "db", target: "/data" }] },
        placement: { constraints: ["node.role==worker"] },
      },
      mode: { $case: "replicated", value: { replicas: 1 } },
    });
    await done(leader().control({ kind: { $case: "createService", value: { spec } } }));
    await world.advance(30_000);
    assert.deepEqual(runsOn(), ["node4"]);
    copy = original.clone(5);
    world.machines.push(copy);
  });
  afterEach(() => {
    world.end();
    assert.equal(world.failure, undefined, world.trace.lines.slice(-40).join("\n"));
  });

  it("never takes the node's place, through reboots, new addresses and new leaders", async () => {
    copy.engine.onStart = () => world.fail("a task starts on the clone");
    await start(copy);
    const reboot = async (machine: Machine, changesAddress: boolean) => {
      await powerOff(machine);
      if (changesAddress) machine.changeAddress();
      await start(machine);
    };
    const events = [
      () => reboot(original, world.chance(0.5)),
      changeLeader,
      async () => {
        await powerOff(original);
        await reboot(copy, world.chance(0.5));
        await changeLeader();
        await start(original);
      },
      async () => {
        await done(copy.shutDown());
        await start(copy);
      },
    ];
    for (const event of [...events, ...events.map(() => world.pick(events))]) {
      await event();
      assert.deepEqual([runsOn(), original.connected, copy.connected], [["node4"], true, false]);
      const clones = (await problems()).filter(({ Kind }) => Kind === "node-cloned");
      assert.deepEqual(
        clones.map(({ Summary }) => Summary),
        [`a clone of node4 runs at ${world.network.hostOf("node5")}`],
      );
    }
  });

  it("is found by the managers if the node has had a new address since the snapshot", async () => {
    await powerOff(original);
    original.changeAddress();
    await start(original);
    await start(copy);
    await powerOff(original);
    assert.deepEqual([copy.isClone, runsOn()], [true, []]);
  });

  it("is found when its session is refused, if it reached nobody at its start", async () => {
    const others = world.machines.filter((machine) => machine !== copy);
    for (const { name } of others) world.network.block("node5", name);
    await start(copy);
    assert.equal(copy.isClone, false);
    for (const { name } of others) world.network.unblock("node5", name);
    await world.advance(20_000);
    await powerOff(original);
    assert.deepEqual([copy.isClone, runsOn()], [true, []]);
  });

  it("leaves the status when it leaves the cluster", async () => {
    await start(copy);
    assert.equal((await problems()).length, 1);
    await done(copy.discardClone());
    await world.advance(3_000);
    assert.deepEqual([await problems(), runsOn()], [[], ["node4"]]);
  });

  it("leaves the status some minutes after it is deleted", async () => {
    await start(copy);
    await world.advance(600_000);
    assert.equal((await problems()).length, 1);
    copy.powerOff();
    await world.advance(125_000);
    assert.deepEqual(await problems(), []);
  });

  it("becomes the node by a command once the original is off, which then is the clone", async () => {
    await start(copy);
    await done(assert.rejects(copy.becomeNode(), { code: "node_copied" }));
    await powerOff(original);
    await done(copy.becomeNode());
    await world.advance(60_000);
    assert.deepEqual([await problems(), runsOn()], [[], ["node5"]]);

    await powerOff(copy);
    await changeLeader();
    await start(original);
    assert.deepEqual([original.isClone, runsOn()], [true, []]);
    await start(copy);
    assert.deepEqual(runsOn(), ["node5"]);

    await powerOff(copy);
    await done(original.becomeNode());
    await world.advance(60_000);
    assert.deepEqual([await problems(), runsOn()], [[], ["node4"]]);
  });

  it("is the node if the original is gone, as after a restore on new hardware", async () => {
    original.powerOff();
    await start(copy);
    assert.deepEqual([await problems(), runsOn()], [[], ["node5"]]);
  });

  it("is not suspected of a node that returns at another address before its session has ended", async () => {
    original.powerOff();
    original.changeAddress();
    await start(original);
    assert.deepEqual([await problems(), runsOn()], [[], ["node4"]]);
  });
});
