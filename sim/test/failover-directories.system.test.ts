import assert from "node:assert/strict";
import { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { OPERATIONS } from "@creel/shared/kinds/backups";
import { STANDBY_COPIES } from "@creel/shared/kinds/standby";
import { Databases } from "../src/failover/databases.ts";
import { World } from "../src/world.ts";

const DATA = { type: "volume", source: "db", target: "/data" };
const CONFIG = { type: "bind", source: "/srv/shop/config", target: "/config", readOnly: true };

describe("automatic failover of host directories", () => {
  let world: World;
  afterEach(() => {
    world.end();
    assert.equal(world.failure, undefined, world.trace.lines.slice(-40).join("\n"));
  });
  const leader = () => world.leader() ?? assert.fail("there is no leader");
  const done = async <T>(work: Promise<T>) => (await world.waitFor(work, 30_000)) as T;
  const listed = async () =>
    (await done(leader().features.failover.list())).map(({ Node, State }) => `${Node} ${State}`);
  async function create(name: string, replicas: number, mounts: object[], labels: object = {}) {
    const spec = ServiceSpec.fromPartial({
      name,
      labels: { "creel.backup": "true", ...labels },
      task: { container: { image: "db:1", mounts } },
      mode: { $case: "replicated", value: { replicas } },
    });
    await done(leader().control({ kind: { $case: "createService", value: { spec } } }));
    await world.advance(60_000);
  }

  for (const isOnStandby of [true, false])
    it(
      isOnStandby
        ? "leaves a read-only one alone that the standby node has too"
        : "restores a read-only one that only a third node has too",
      async () => {
        world = new World(3, { managers: 3, workers: 0 }, 5_000);
        const databases = new Databases(world);
        await world.setUp();
        await create("web", isOnStandby ? 2 : 1, [CONFIG]);
        const running = () => world.machines.flatMap(({ engine }) => engine.running());
        const web = running();
        await create("db", 1, [DATA, CONFIG], { "creel.standby": "20s", "creel.failover": "2m" });
        const home = databases.writerOf("db") ?? assert.fail("it does not run");
        const standby = world.machines.find(
          ({ id }) => id === leader().view().list(STANDBY_COPIES)[0]?.nodeId,
        );
        assert.equal(standby?.engine.running().length, isOnStandby ? 1 : 0);
        assert.deepEqual(await listed(), [`${home.name} ready`]);

        home.powerOff();
        await world.advance(90_000);
        assert.equal(databases.writerOf("db")?.name, standby?.name);
        const restored = leader()
          .view()
          .list(OPERATIONS)
          .flatMap(({ volumes }) => volumes.map(({ name }) => name));
        assert.deepEqual(restored.sort(), isOnStandby ? ["db"] : [CONFIG.source, "db"]);
        assert.ok(web.every((id) => running().includes(id)));

        home.start();
        await world.advance(120_000);
        assert.deepEqual(await listed(), [`${standby?.name} ready`]);
        assert.equal(leader().view().of(STANDBY_COPIES).size, 1);
        assert.ok(!databases.steps.standbyActions.has("set-aside"), "the used copy is deleted");
      },
    );

  for (const volumes of [[DATA], []])
    it(`restores a writable one that has no backup, ${volumes.length > 0 ? "beside a volume" : "as a service's only data"}`, async () => {
      world = new World(3, { managers: 3, workers: 0 }, 5_000);
      new Databases(world);
      await world.setUp();
      const mounts = [...volumes, { ...CONFIG, readOnly: false }];
      await create("db", 1, mounts, { "creel.standby": "20s", "creel.failover": "2m" });
      const writers = () => world.machines.filter(({ engine }) => engine.running().length > 0);
      const home = writers()[0] ?? assert.fail("it does not run");
      assert.deepEqual(await listed(), [`${home.name} ready`]);
      home.powerOff();
      await world.advance(35_000);
      assert.deepEqual(writers(), []);
      await world.advance(60_000);
      const restores = leader()
        .view()
        .list(OPERATIONS)
        .map(({ volumes, toNodeId }) => [volumes.length, toNodeId]);
      assert.deepEqual(restores, [[mounts.length, writers()[0]?.id]]);
      home.start();
      await world.advance(120_000);
      assert.deepEqual(
        await listed(),
        writers().map(({ name }) => `${name} ready`),
      );
      assert.ok(writers().length === 1 && writers()[0] !== home);
    });
});
