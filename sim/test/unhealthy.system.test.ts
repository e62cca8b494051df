import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { HEALTH_RECORDS } from "@creel/shared/kinds/health";
import { TASK_LABEL } from "@creel/worker";
import type { Machine } from "../src/machine.ts";
import { World } from "../src/world.ts";
import { allowDeployments, runRelease } from "./releases.ts";

const MINUTE = 60_000;

/** One start of a container. */
interface Run {
  taskId: string;
  image: string;
  machine: Machine;
  startedAt: number;
  endedAt?: number;
}

describe("a task that becomes unhealthy", function () {
  this.timeout(120_000);
  let world: World;
  let dir: string;
  let runs: Run[];
  /** Whether a run's health check fails. */
  let fails: (run: Run) => boolean;
  beforeEach(() => {
    dir = mkdtempSync(join(tmpdir(), "creel-unhealthy-"));
    [runs, fails] = [[], () => false];
  });
  afterEach(() => {
    const { failure } = world;
    world.end();
    rmSync(dir, { recursive: true });
    assert.equal(failure, undefined);
  });

  async function start(managers = 1): Promise<void> {
    world = new World(1, { managers, workers: 2 }, 10_000);
    allowDeployments(world);
    for (const machine of world.machines) {
      const { engine } = machine;
      engine.onStart = ({ id, spec, state }) => {
        const run: Run = {
          taskId: spec.labels[TASK_LABEL] ?? "",
          image: spec.image,
          machine,
          startedAt: world.time.now,
        };
        runs.push(run);
        state.health = "starting";
        const check = (): void => {
          if (!engine.running().includes(run.taskId)) run.endedAt = world.time.now;
          else {
            const health = fails(run) ? "unhealthy" : "healthy";
            if (engine.containers.get(id)?.state.health !== health) engine.setHealth(id, health);
            world.time.after(500, check);
          }
        };
        world.time.after(500, check);
      };
    }
    await world.setUp();
  }

  function up({ image = "app:1", replicas = 3, labels = "", more = "" } = {}) {
    const file = join(dir, "compose.yaml");
    const route = "creel.http.hosts: shop.test, creel.http.port: 80";
    writeFileSync(
      file,
      `services: {web: {image: "${image}", ports: ["8080:80"], healthcheck: {test: check}, labels: {${route}, ${labels}}, deploy: {replicas: ${replicas}}, ${more}}}`,
    );
    return runRelease(world, `stack up -p shop -f ${file} --yes`);
  }
  async function deploy(options: Parameters<typeof up>[0] = {}): Promise<void> {
    const { status, output } = await up(options);
    assert.equal(status, 0, output);
    await world.advance(10_000);
  }
  const ended = () => runs.flatMap(({ endedAt }) => endedAt ?? []).sort((a, b) => a - b);
  const serviceId = () => world.view()?.serviceByName("shop_web")?.id ?? "";
  /** The number of backends, on which the proxy, the published port, and the virtual address with its DNS names agree. */
  function backends(): number {
    const { proxy, engine } = runs.findLast(({ endedAt }) => endedAt === undefined)?.machine ?? assert.fail();
    const routed = proxy?.backendsOf(serviceId())?.tasks.filter(({ standby }) => !standby).length ?? -1;
    const balanced = [...engine.balancers.values()].flatMap(
      (each) => each.get(serviceId())?.backends.length ?? [],
    );
    assert.deepEqual(balanced, [routed, routed]);
    return routed;
  }
  async function why(): Promise<string> {
    const { summary, causes } =
      (await world.waitFor((world.leader() ?? assert.fail()).why("service", serviceId()), 10_000)) ??
      assert.fail();
    return [summary, ...causes.map(({ text }) => text)].join("\n");
  }

  it("survives a short outage of its database, and stays in rotation", async () => {
    await start();
    await deploy();
    fails = () => true;
    await world.advance(45_000);
    assert.equal(backends(), 3);
    assert.match(
      await why(),
      /0 of 3 tasks running, 3 unhealthy.*stays in rotation, as no replica is healthy/s,
    );
    fails = () => false;
    await world.advance(5 * MINUTE);
    assert.deepEqual([ended(), backends(), world.view()?.list(HEALTH_RECORDS)], [[], 3, []]);
  });

  it("leaves rotation while a healthy one serves, and is restarted after a minute", async () => {
    await start();
    await deploy();
    fails = (run) => run === runs[0];
    await world.advance(55_000);
    assert.deepEqual([ended(), backends()], [[], 2]);
    assert.match(await why(), /out of rotation; unless it recovers, it is restarted/);
    await world.advance(30_000);
    assert.deepEqual([ended().length, backends()], [1, 3]);
    assert.match(await why(), /restarted 1 time: exit \d+, unhealthy container/);
    await world.advance(11 * MINUTE);
    assert.deepEqual(world.view()?.list(HEALTH_RECORDS), []);
  });

  it("is restarted after a doubling pause, also by a new leader", async () => {
    await start(3);
    await deploy({ replicas: 4 });
    const [began, hung] = [world.time.now, new Set(runs)];
    fails = (run) => hung.has(run);
    await world.advance(3 * MINUTE);
    const leader = world.machines.find(({ manager }) => manager?.leading) ?? assert.fail();
    leader.kill();
    await world.advance(5_000);
    leader.start();
    await world.advance(7 * MINUTE);
    const times = [began, ...ended()];
    const pauses = ended().map((at, i) => Math.floor((at - (times[i] ?? 0)) / MINUTE));
    assert.deepEqual(pauses, [1, 1, 2, 4]);
  });

  it("is not restarted while the last restart has not helped", async () => {
    await start();
    await deploy();
    fails = () => true;
    await world.advance(20 * MINUTE);
    const survivors = () => runs.slice(0, 3).filter(({ endedAt }) => endedAt === undefined).length;
    assert.deepEqual([survivors(), backends()], [2, 2]);
    // the replacement passes its check before the others do
    fails = (run) => runs.indexOf(run) < 3;
    await world.advance(30_000);
    fails = () => false;
    await world.advance(2 * MINUTE);
    assert.deepEqual([survivors(), backends()], [2, 3]);
  });

  for (const [what, options, text] of [
    ["its label", { labels: 'creel.health.restart: "false"' }, /the label creel.health.restart prevents/],
    ["its restart policy", { more: 'restart: "no"' }, /its restart policy prevents/],
  ] as const)
    it(`keeps running if ${what} allows no restart`, async () => {
      await start();
      await deploy(options);
      fails = (run) => run === runs[0];
      await world.advance(5 * MINUTE);
      assert.deepEqual([ended(), backends()], [[], 2]);
      assert.match(await why(), text);
    });

  it("keeps running while its node has no leader, even if creeld restarts", async () => {
    await start();
    await deploy();
    const [manager, worker] = world.machines;
    manager?.kill();
    fails = () => true;
    await world.advance(MINUTE);
    worker?.kill();
    worker?.start();
    await world.advance(4 * MINUTE);
    manager?.start();
    await world.advance(40_000);
    assert.deepEqual(ended(), []);
    assert.match(await why(), /3 unhealthy/);
  });

  it("fails its release during the probation, whatever its label says", async () => {
    await start();
    await deploy();
    fails = ({ image, startedAt }) => image.startsWith("app:2") && world.time.now > startedAt + 3_000;
    const { status, output } = await up({ image: "app:2", labels: 'creel.health.restart: "false"' });
    assert.equal(status, 1, output);
    assert.match(output, /unhealthy container/);
    await world.advance(MINUTE);
    const images = runs.filter(({ endedAt }) => endedAt === undefined).map(({ image }) => image.slice(0, 5));
    assert.deepEqual(images, ["app:1", "app:1", "app:1"]);
  });

  it("is replaced by a release that fixes it", async () => {
    await start();
    await deploy();
    fails = ({ image }) => image.startsWith("app:1");
    await world.advance(5_000);
    await deploy({ image: "app:2" });
    assert.deepEqual([runs.length, ended().length, backends()], [6, 3, 3]);
  });

  it("is stopped at once in a Swarm service", async () => {
    await start();
    assert.equal(
      (await runRelease(world, "service create -q --name web --health-cmd check app:1")).status,
      0,
    );
    fails = () => true;
    await world.advance(5_000);
    assert.notEqual(runs[0]?.endedAt, undefined);
  });
});
