// Examples for what random histories do not reach: builds, mounted paths, and reports of health.
import assert from "node:assert/strict";
import { ResolveReply } from "@creel/shared/gen/engine/v1/engine.ts";
import type { DeployResult } from "../../cli/src/commands/stack/report/report.ts";
import { Cluster } from "./histories/cluster.ts";
import { parseHistory } from "./histories/history.ts";
import type { Outcome } from "./histories/observation.ts";

const ONE_NODE = { managers: 1, workers: 0 };
const IMAGE = "registry.example/team/app:1";

/** Runs the steps one after the other, and returns the outcome of the last command. */
async function run(cluster: Cluster, steps: string): Promise<Outcome> {
  let last: Outcome | undefined;
  for (const step of parseHistory(steps))
    if (!(await cluster.prepare(step))) last = await cluster.world.waitFor(cluster.perform(step), 600_000);
  return last ?? assert.fail(cluster.world.failure ?? "the command does not end");
}

async function succeed(cluster: Cluster, steps: string): Promise<void> {
  const { exitCode, output } = await run(cluster, steps);
  assert.equal(exitCode, 0, output);
}

const containerOf = ({ world }: Cluster, key = "web") =>
  world.view()?.serviceByName(`shop_${key}`)?.spec.task.container;

describe("a complete deployment runs its release:", function () {
  this.timeout(60_000);

  it("a service with build and image is built again, if up has built its tag", async () => {
    const stackTags = { add: async () => {}, forget: async () => {}, has: async () => true };
    using cluster = new Cluster(1, ONE_NODE, { stackTags });
    await cluster.world.setUp();
    await succeed(cluster, `alice: edit web image=${IMAGE} \n alice: creel up`);
    await succeed(cluster, "alice: edit web build=. \n alice: creel up --no-build");
    assert.match((await run(cluster, "alice: edit web \n alice: creel up")).output, /Building web/);
  });

  it("an image is built again for a service that only shares it", async () => {
    const stackTags = { add: async () => {}, forget: async () => {}, has: async () => true };
    using cluster = new Cluster(1, ONE_NODE, { stackTags });
    await cluster.world.setUp();
    await succeed(
      cluster,
      `alice: edit web image=${IMAGE} build=. \n alice: edit cron image=${IMAGE} \n alice: creel up --no-build`,
    );
    assert.match((await run(cluster, "alice: creel up cron")).output, /Building web/);
    await succeed(cluster, "alice: creel up cron --no-build");
    await succeed(cluster, "alice: edit other image=app:1 \n alice: creel up other");
  });

  it("--pull always runs the registry's image, although a node has built a newer one", async () => {
    const digest = `sha256:${"b".repeat(64)}`;
    const image = ResolveReply.fromPartial({
      digest,
      imageIds: [digest],
      createdNanos: `${Date.UTC(2026)}000000`,
    });
    const built = { node: "node1", image, since: 1, tagged: true, pulled: false, onWorker: false };
    using cluster = new Cluster(1, ONE_NODE, { findImages: async () => ({ found: [built], silent: [] }) });
    await cluster.world.setUp();
    await succeed(cluster, `alice: edit web image=${IMAGE} \n alice: creel up`);
    assert.equal(containerOf(cluster)?.image, `${IMAGE}@${digest}`);
    const { exitCode, digests } = await run(cluster, "alice: creel up --pull=always");
    assert.deepEqual([exitCode, containerOf(cluster)?.image], [0, `${IMAGE}@${digests[IMAGE]}`]);
  });

  it("another's image stays on its data, with the services that share it, until the command names one", async () => {
    using cluster = new Cluster(1, ONE_NODE);
    await cluster.world.setUp();
    await succeed(cluster, `alice: edit files image=${IMAGE} volumes=data:/data \n alice: creel up`);
    const first = containerOf(cluster, "files")?.image;
    const { exitCode, output } = await run(cluster, `registry: push ${IMAGE} \n alice: creel up`);
    assert.equal(exitCode, 1);
    assert.match(output, /Keeping the current image .* shop_files.*nothing was deployed/s);
    await succeed(cluster, "alice: creel up --pull=missing");
    await succeed(cluster, `alice: edit web image=${IMAGE} depends_on=files \n alice: creel up`);
    assert.deepEqual([containerOf(cluster)?.image, containerOf(cluster, "files")?.image], [first, first]);
    await succeed(cluster, "alice: creel up web");
    assert.notEqual(containerOf(cluster)?.image, first);
    assert.equal(containerOf(cluster, "files")?.image, containerOf(cluster)?.image);
  });

  it("a database moves only for its own sake", async () => {
    using cluster = new Cluster(1, ONE_NODE);
    await cluster.world.setUp();
    await succeed(
      cluster,
      "alice: edit db image=postgres:17 volumes=data:/data \n alice: edit web image=postgres:17 depends_on=db \n alice: creel up",
    );
    const first = containerOf(cluster, "db")?.image;
    await succeed(cluster, "registry: push postgres:17 \n alice: creel up web");
    assert.equal(containerOf(cluster, "db")?.image, first);
    await succeed(cluster, "alice: creel up db");
    assert.notEqual(containerOf(cluster, "db")?.image, first);
  });

  it("a registry's outage blocks only the release of your own image", async () => {
    using cluster = new Cluster(1, ONE_NODE);
    await cluster.world.setUp();
    await succeed(cluster, `alice: edit web image=${IMAGE} \n alice: creel up`);
    const first = containerOf(cluster)?.image;
    const refused = await run(cluster, "registry: stop \n alice: edit web user=1 \n alice: creel up web");
    assert.match(refused.output, /cannot pull .*--pull missing.*Nothing was deployed/s);
    assert.deepEqual([refused.exitCode, containerOf(cluster)?.user], [1, ""]);
    await succeed(cluster, "alice: creel up web --pull=missing");
    await succeed(cluster, "alice: edit web user=2 \n alice: creel up");
    assert.deepEqual([containerOf(cluster)?.image, containerOf(cluster)?.user], [first, "2"]);
  });

  it("a release from another machine does not leave the server's older code mounted", async () => {
    using cluster = new Cluster(1, ONE_NODE);
    await cluster.world.setUp();
    await succeed(cluster, "alice: edit web image=app:1 volumes=.:/app \n node1: creel up");
    assert.equal(containerOf(cluster)?.mounts[0]?.type, "bind");
    await succeed(cluster, "alice: creel up");
    const { exitCode, output } = await run(cluster, "alice: edit web image=app:2 \n alice: creel up");
    assert.equal(exitCode, 1);
    assert.match(output, /other files than your commit has\nRun git pull and creel up on that node/);
    assert.match(containerOf(cluster)?.image ?? "", /^app:1@/);
  });
});

describe("a rollback that skips a service", function () {
  this.timeout(60_000);

  /** Deploys two releases, of which the second gives `web` a volume. */
  async function addVolume(cluster: Cluster, worker: string): Promise<void> {
    await cluster.world.setUp();
    await succeed(
      cluster,
      "alice: edit web image=app:1 \n alice: edit worker image=app:1 \n alice: creel up",
    );
    await succeed(
      cluster,
      `alice: edit web image=app:2 volumes=data:/data \n alice: edit worker image=${worker} \n alice: creel up`,
    );
  }

  async function rollBack(cluster: Cluster, options = ""): Promise<unknown[]> {
    const { exitCode, output } = await run(cluster, `alice: creel stack rollback --json ${options}`);
    const result: DeployResult = JSON.parse(/^\{.*/m.exec(output)?.[0] ?? output);
    return [exitCode, result.Result, result.Skipped, result.Kept?.map(({ Name }) => Name)];
  }

  it("says so in its result and in the history, which names no commit", async () => {
    using cluster = new Cluster(1, ONE_NODE);
    await addVolume(cluster, "app:2");
    assert.deepEqual(await rollBack(cluster), [0, "deployed", ["shop_web"], ["data:data:none"]]);
    const { output } = await run(cluster, "alice: creel stack history");
    assert.match(output, /^3 .* rollback to 1, web \(skipped\), worker \(image\) *$/m);
  });

  it("fails if it restores nothing else", async () => {
    using cluster = new Cluster(1, ONE_NODE);
    await addVolume(cluster, "app:1");
    assert.deepEqual(await rollBack(cluster), [1, "failed", ["shop_web"], ["data:data:none"]]);
    const restored = [0, "deployed", undefined, undefined];
    assert.deepEqual(await rollBack(cluster, "1 --accept-loss=data:data:none"), restored);
    assert.deepEqual(await rollBack(cluster, "1"), restored);
  });
});

describe("a database whose node was removed by force starts over", function () {
  this.timeout(60_000);

  for (const reset of ["down --volumes --yes", "service rm shop_db \n alice: creel volume rm shop_data"])
    it(`after ${reset.replace(/ \n.*creel/, ", and")}`, async () => {
      using cluster = new Cluster(1, { managers: 1, workers: 1 });
      await cluster.world.setUp();
      for (const step of [
        "alice: creel node drain node1",
        "alice: edit db image=postgres:17 volumes=data:/data \n alice: creel up",
        "alice: creel node update --availability=active node1",
        "node2: power-off \n alice: creel node rm --force node2",
      ])
        await succeed(cluster, step);
      await cluster.settle();
      assert.match((await run(cluster, "alice: creel status")).output, /restore shop_data.*adopt shop_data/);
      assert.match(
        (await run(cluster, "alice: creel volume rm shop_data")).output,
        /in use by service shop_db/,
      );
      await succeed(cluster, `alice: creel ${reset}`);
      await succeed(cluster, "alice: creel up");
      await cluster.settle();
      assert.match((await run(cluster, "alice: creel status")).output, /All is well/);
    });
});

describe("nothing is reported as healthy from state that may be out of date:", function () {
  this.timeout(60_000);

  async function start(cluster: Cluster): Promise<void> {
    await cluster.world.setUp();
    await succeed(cluster, "alice: creel service create --quiet --name=web --mode=global app:1");
    await cluster.settle();
    assert.match((await run(cluster, "alice: creel status")).output, /All is well/);
  }

  for (const role of ["leader", "follower"])
    it(`status on a ${role} that is cut off from the other managers`, async () => {
      using cluster = new Cluster(1, { managers: 3, workers: 0 });
      await start(cluster);
      const { machines, network } = cluster.world;
      const { name } = machines.find(({ manager }) => Boolean(manager?.leading) === (role === "leader"))!;
      for (const other of machines) {
        network.block(name, other.name);
        network.block(other.name, name);
      }
      const { exitCode, output } = await run(cluster, `clock: wait 10s \n ${name}: creel status`);
      assert.equal(exitCode, 1, output);
      assert.match(
        output,
        /^1 problem: 3 nodes unknown, 1 of 3 managers, 1 service unknown, 3 tasks unknown\n/,
      );
      assert.match(output, new RegExp(`No leader confirms this state: it is what ${name} knew at 20`));
      for (const command of ["node ls", "service ls", "service ps web", "why web", "route ls", "job ls"])
        assert.match(
          (await run(cluster, `${name}: creel ${command}`)).output,
          /^Error.*does not have a leader/,
        );
    });

  it("status on a follower that was cut off a moment ago", async () => {
    using cluster = new Cluster(1, { managers: 3, workers: 0 });
    await start(cluster);
    const { machines, network } = cluster.world;
    const { name } = machines.find(({ manager }) => !manager?.leading)!;
    for (const other of machines) network.block(other.name, name);
    const status = JSON.parse((await run(cluster, `${name}: creel status --json`)).output);
    assert.deepEqual([status.Healthy, status.Unconfirmed.Manager, status.Services.Well], [false, name, 0]);
  });

  it("status, why and ps just after all managers have restarted, and once the worker is down", async () => {
    using cluster = new Cluster(1, { managers: 3, workers: 1 });
    await start(cluster);
    const { world } = cluster;
    const managers = world.machines.slice(0, 3);
    for (const machine of world.machines) machine.kill();
    await world.advance(3_000);
    for (const machine of managers) machine.start();
    await world.advance(60_000, () => managers.every(({ manager, connected }) => manager && connected));
    await world.advance(1_000);
    const { exitCode, output } = await run(cluster, "alice: creel status");
    assert.equal(exitCode, 1, output);
    assert.deepEqual(output.split("\n").slice(0, 4), [
      "Not known yet: 3 of 4 nodes (1 unknown), 3 managers, 1 service unknown, 3 of 4 tasks (1 unknown)",
      "… node4 has not reported yet",
      "… web: 3 of 4 tasks running, 1 not reported yet",
      "",
    ]);
    assert.match(
      (await run(cluster, "alice: creel why web")).output,
      /3 of 4 tasks running, 1 not reported yet/,
    );
    assert.match((await run(cluster, "alice: creel service ps web")).output, /no current report from node4/);
    assert.match((await run(cluster, "clock: wait 120s \n alice: creel status")).output, /✗ node4 is down/);
    await run(cluster, "node4: power-on");
    await cluster.settle();
    assert.match((await run(cluster, "alice: creel status")).output, /^All is well: 4 nodes/);
    assert.doesNotMatch((await run(cluster, "alice: creel service ps web")).output, /WARNING/);
  });

  for (const role of ["leader", "follower"])
    it(`status, ps and ls when the quorum returns to a ${role}, about a manager that stays down`, async () => {
      using cluster = new Cluster(1, { managers: 3, workers: 0 });
      await start(cluster);
      const { world } = cluster;
      const survivor = world.machines.find(
        ({ manager }) => Boolean(manager?.leading) === (role === "leader"),
      )!;
      const [dead, back] = world.machines.filter((machine) => machine !== survivor);
      for (const machine of [dead!, back!]) machine.kill();
      await world.advance(20_000);
      back!.start();
      await world.advance(
        60_000,
        () => world.leader() !== undefined && survivor.connected && back!.connected,
      );
      await world.advance(1_000);
      const output = async (command: string) =>
        (await run(cluster, `${survivor.name}: creel ${command}`)).output;
      assert.match(await output("status"), /web: 2 of 3 tasks running, 1 not reported yet/);
      assert.match(await output("service ps web"), new RegExp(`no current report from ${dead!.name}:`));
      assert.doesNotMatch(await output("service ls"), /3\/3/);
    });

  it("but an ordinary change of leader leaves the nodes ready", async () => {
    using cluster = new Cluster(1, { managers: 3, workers: 1 });
    await start(cluster);
    const { world } = cluster;
    const statuses = () =>
      world
        .view()
        ?.nodes()
        .map(({ status }) => status);
    const before = statuses();
    await run(cluster, "leader: power-off");
    await world.advance(60_000, () => world.leader() !== undefined);
    await world.advance(1_000);
    assert.deepEqual(statuses(), before);
  });

  it("status on a restarted manager, about a worker that has lost power meanwhile", async () => {
    using cluster = new Cluster(1, { managers: 1, workers: 1 });
    await start(cluster);
    const { world } = cluster;
    await run(cluster, "leader: crash \n node2: power-off");
    await world.advance(60_000, () => world.leader() !== undefined);
    assert.doesNotMatch((await run(cluster, "alice: creel status")).output, /All is well/);
  });

  it("alert ls, about a receiver that was never contacted", async () => {
    using cluster = new Cluster(1, ONE_NODE);
    await cluster.world.setUp();
    const list = async () => (await run(cluster, "alice: creel alert ls")).output;
    await succeed(cluster, "alice: creel alert add --name=ops http://ops.example/");
    await succeed(cluster, "alice: creel alert add --name=beat --heartbeat http://beat.example/");
    await cluster.world.advance(5_000);
    assert.match(await list(), /^beat .* ok\nops .* not contacted yet$/m);
    await succeed(cluster, "alice: creel alert test ops");
    assert.match(await list(), /^ops .* ok$/m);
  });

  it("alert ls, about a receiver whose only delivery has failed", async () => {
    using cluster = new Cluster(1, ONE_NODE);
    await cluster.world.setUp();
    await succeed(cluster, "alice: creel alert add --name=ops http://ops.example/");
    cluster.world.webhookError = "connection refused";
    assert.match((await run(cluster, "alice: creel alert test")).output, /connection refused/);
    assert.match((await run(cluster, "alice: creel alert ls")).output, /^ops .* connection refused$/m);
    cluster.world.webhookError = undefined;
    assert.match(
      (await run(cluster, "alice: creel alert test \n alice: creel alert ls")).output,
      /^ops .* ok$/m,
    );
  });
});

describe("a limit that a node cannot enforce", function () {
  this.timeout(60_000);
  const WARNING = /service (shop_)?web runs without its memory limit on node1, whose kernel lacks/g;

  async function withoutMemoryController(workers: number): Promise<Cluster> {
    const cluster = new Cluster(1, { managers: 1, workers });
    cluster.world.machines[0]!.engine.unenforcedLimits = ["memory"];
    await cluster.world.setUp();
    await cluster.prepare(parseHistory("alice: edit web image=app:1 mem_limit=64m")[0]!);
    return cluster;
  }

  it("is refused by --strict, and otherwise causes one warning and a problem", async () => {
    using cluster = await withoutMemoryController(0);
    const strict = await run(cluster, "alice: creel up --strict");
    assert.deepEqual([strict.exitCode, containerOf(cluster)], [1, undefined]);
    assert.match(strict.output, WARNING);
    for (const command of ["plan up", "up", "service create --name=web --limit-memory=64m app:1"]) {
      const { output } = await run(cluster, `alice: creel ${command}`);
      assert.equal(output.match(WARNING)?.length, 1, output);
    }
    assert.match(
      (await run(cluster, "alice: creel status")).output,
      /shop_web has a limit that is not enforced/,
    );
    assert.equal((await cluster.settle()).services.get("shop_web")?.running.length, 1);
  });

  it("is no reason to refuse or warn if the tasks run on other nodes", async () => {
    using cluster = await withoutMemoryController(1);
    const { exitCode, output } = await run(
      cluster,
      "alice: edit web deploy.replicas=2 \n alice: creel up --strict",
    );
    assert.deepEqual([exitCode, output.match(WARNING)], [0, null], output);
  });
});

describe("scaling to the present number", function () {
  this.timeout(60_000);

  it("leaves a paused update paused, but starts a stopped service", async () => {
    using cluster = new Cluster(1, ONE_NODE);
    await cluster.world.setUp();
    await succeed(
      cluster,
      "alice: edit web image=app:1 deploy.replicas=3 \n alice: creel up \n alice: creel compose stop",
    );
    await succeed(cluster, "alice: creel service scale shop_web=3");
    assert.equal((await cluster.settle()).services.get("shop_web")?.running.length, 3);
    await run(cluster, "alice: creel service update --update-order=stop-first --image=broken:1 shop_web");
    const stored = () => cluster.world.view()?.serviceByName("shop_web");
    const before = stored();
    assert.equal(before?.updateStatus?.state, "paused");
    await run(cluster, "alice: creel service scale shop_web=3");
    assert.deepEqual(stored(), before);
  });
});
