import assert from "node:assert/strict";
import { creel } from "../../src/clients/cli.ts";
import { Project } from "../../src/clients/project.ts";
import { FolderRepository } from "../../src/database/backups.ts";
import { SLEEPER, standbyRefreshed } from "../../src/faults/disk-faults.ts";
import { nodeState } from "../../src/faults/faults.ts";
import {
  followAdvice,
  keptCopies,
  pruneVolumes,
  reported,
  returnToSnapshot,
} from "../../src/faults/snapshots.ts";
import { busyboxImage, loadEverywhere } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { until } from "../../src/wait.ts";

const WAIT_MS = 240_000;

describe("data and its copies", function () {
  this.timeout(900_000);
  const fixture = useLab({ nodes: 2, managers: 1, diskMegabytes: 2_000 });
  const cli = (...args: string[]) => creel(fixture.lab).ok(...args);
  let project: Project;
  let volume: string;
  const refreshed = () => standbyRefreshed(fixture.lab, "node1", volume);
  const sh = (script: string) =>
    until(script, () => project.ok("stack", "exec", "db", "sh", "-c", `${script}; echo .`), WAIT_MS);
  const rows = async () => (await sh("cat /data/table")).split("\n").slice(0, -1).join();
  const kept = (count: number) =>
    until(
      `${count} measured copies`,
      async () => {
        const all = await keptCopies(fixture.lab);
        return all.length === count && all.every(({ Size }) => Size >= 0) && all;
      },
      WAIT_MS,
    );

  before(async () => {
    takeOffline(fixture.lab);
    await loadEverywhere(fixture.lab, [await busyboxImage()]);
  });

  /** A service with a standby copy, whose first row is in it. */
  async function start(name: string, node: string): Promise<void> {
    const other = node === "node1" ? "node2" : "node1";
    const db = { ...SLEEPER, volumes: ["data:/data"], deploy: { labels: { "creel.standby": "10s" } } };
    [project, volume] = [new Project(fixture.lab, name), `${name}_data`];
    project.write({ "compose.yaml": JSON.stringify({ services: { db }, volumes: { data: {} } }) });
    await cli("node", "update", "--availability=pause", other);
    await project.ok("up", "--now");
    await cli("node", "update", "--availability=active", other);
    await sh("echo 1 > /data/table");
    await refreshed();
  }

  afterEach(async () => {
    await project.ok("down", "--all-volumes", "--force");
    const ids = (await keptCopies(fixture.lab)).map(({ ID }) => ID);
    if (ids.length > 0) await cli("volume", "kept", "--force", "--remove", ...ids);
  });

  /** Restores the node from a snapshot that has only the first row. */
  async function loseSecondRow(node: string, afterSnapshot?: () => Promise<void>): Promise<void> {
    fixture.lab.disk(node).snapshot();
    await afterSnapshot?.();
    await sh("echo 2 >> /data/table");
    await refreshed();
    await returnToSnapshot(fixture.lab, node);
    assert.equal(await rows(), "1");
  }

  it("keeps the newer standby copy of a worker that returns from a snapshot, and restores it", async () => {
    const { lab } = fixture;
    await start("worker", "node2");
    await loseSecondRow("node2");
    await until("the problem", async () => (await reported(lab, "older-data"))[0], WAIT_MS);
    await refreshed();
    const [copy] = await kept(1);
    const removal = await creel(lab).run(["volume", "kept", "--remove", copy!.ID]);
    assert.match(removal.stderr, /has returned to older data, so this may be its newest copy/);
    const text = await followAdvice(lab, "older-data", "backup restore");
    assert.match(
      text,
      /worker_data on node2 has returned to older data\nit lacks writes after about \S+Z, which its standby copy has until \S+Z/,
    );
    assert.equal(await rows(), "1,2");
    await refreshed();
    assert.deepEqual(await reported(lab, "older-data"), []);
  });

  it("keeps the volumes that deployments leave through a prune, until they are live again or removed", async () => {
    const { lab } = fixture;
    project = new Project(lab, "left");
    const placement = { constraints: ["node.hostname==node2"] };
    const deploy = (mounts: Record<string, string>): Promise<string> => {
      const services = Object.entries(mounts).map(([name, source]) => [
        name,
        { ...SLEEPER, volumes: [`${source}:/data`], deploy: { placement } },
      ]);
      const volumes = Object.fromEntries(Object.values(mounts).map((source) => [source, {}]));
      project.write({ "compose.yaml": JSON.stringify({ services: Object.fromEntries(services), volumes }) });
      return project.ok(
        "up",
        "--now",
        "--prune",
        "--accept-loss=data:data:data2",
        "--accept-loss=data:data2:data",
      );
    };
    const names = async (count: number): Promise<string[]> =>
      (await kept(count)).map(({ Name }) => Name).sort();
    await deploy({ db: "data", queue: "jobs" });
    await sh("echo 1 > /data/table");
    await deploy({ db: "data2" });
    assert.match(await pruneVolumes(lab, "node2"), /^Skipped left_data, which is a kept copy/m);
    assert.deepEqual(await names(2), ["left_data", "left_jobs"]);
    await deploy({ db: "data" });
    assert.deepEqual([await rows(), await names(2)], ["1", ["left_data2", "left_jobs"]]);

    await project.ok("down");
    await pruneVolumes(lab, "node2");
    const node2 = creel(lab, "node2");
    assert.deepEqual((await node2.ok("volume", "ls", "-q")).split("\n"), ["left_data2", "left_jobs"]);
    await cli("volume", "kept", "--remove", (await kept(2)).find(({ Name }) => Name === "left_jobs")!.ID);
    await node2.ok("volume", "rm", "left_data2");
    await kept(0);
    assert.equal(await node2.ok("volume", "ls", "-q"), "");
  });

  it("keeps the newer standby copy if the only manager is rewound with the data, and lets the operator keep the older data [long]", async () => {
    const { lab } = fixture;
    await start("manager", "node1");
    await loseSecondRow("node1", async () => {
      const db = {
        ...SLEEPER,
        volumes: ["data:/data"],
        deploy: { placement: { constraints: ["node.hostname==node2"] } },
      };
      const compose = JSON.stringify({ services: { db }, volumes: { data: {} } });
      await new Project(lab, "forgotten").write({ "compose.yaml": compose }).ok("up", "--now");
    });
    const forgotten = await until(
      "the volume of the forgotten deployment",
      async () => (await keptCopies(lab)).find(({ Reason }) => Reason === "forgotten"),
      WAIT_MS,
    );
    await until(
      "its container is gone",
      async () => (await creel(lab, "node2").ok("ps", "-aq", "--filter", "volume=forgotten_data")) === "",
      WAIT_MS,
    );
    assert.match(await pruneVolumes(lab, "node2"), /^Skipped forgotten_data, which is a kept copy/m);
    await cli("volume", "kept", "--remove", forgotten.ID);
    await followAdvice(lab, "older-data", "volume adopt");
    await refreshed();
    const [copy] = await kept(1);
    await cli("backup", "restore", volume, "--snapshot", copy!.ID, "--to", "newer");
    const cat = ["run", "--rm", "--network=none", "-v", "newer:/data", "busybox", "cat", "/data/table"];
    assert.equal(await creel(lab, "node2").ok(...cat), "1\n2");
    assert.deepEqual([await rows(), await reported(lab, "older-data")], ["1", []]);
  });

  it("reports nothing after a power cut, a move or a restore [long]", async () => {
    const { lab } = fixture;
    await new FolderRepository(lab).init();
    await start("calm", "node2");
    await cli("backup", "run");
    await sh("echo 2 >> /data/table");
    await refreshed();
    await lab.cutPower("node2");
    await lab.restart("node2");
    takeOffline(lab);
    await nodeState(lab, "node1", "node2", "ready", WAIT_MS);
    await sh("echo 3 >> /data/table");
    await refreshed();
    await cli("volume", "move", volume);
    await refreshed();
    await cli("backup", "run");
    assert.deepEqual([await reported(lab, "older-data"), await keptCopies(lab)], [[], []]);
    await sh("echo 4 >> /data/table");
    await refreshed();
    await cli("backup", "restore", volume);
    await refreshed();
    await cli("backup", "run");
    assert.deepEqual(await reported(lab, "older-data"), []);
    assert.deepEqual((await kept(2)).map(({ Reason }) => Reason).sort(), ["newer", "replaced"]);
  });

  it("goes on copying an emptied volume, and keeps the copy from before [long]", async () => {
    const { lab } = fixture;
    await start("emptied", "node2");
    await sh("rm /data/table");
    await refreshed();
    // a task starts on the empty volume, as after a failover, and fills it to its former size
    await cli("service", "update", "--force", "emptied_db");
    await sh("echo fresh > /data/table");
    await refreshed();
    await refreshed();
    assert.equal((await kept(1))[0]?.Reason, "emptied");
    await followAdvice(lab, "data-shrunk", "backup restore");
    assert.equal(await rows(), "1");
    await refreshed();
    // the volume is filled again, as by initdb, before the next refresh
    await sh("rm /data/table");
    await cli("service", "update", "--force", "emptied_db");
    await sh("echo fresh > /data/table");
    await refreshed();
    await refreshed();
    await cli("backup", "restore", volume, "--snapshot", "standby");
    assert.equal(await rows(), "1");
    await refreshed();
    await sh("rm /data/table");
    await followAdvice(lab, "data-shrunk", "volume kept --remove");
  });

  it("names the copies that promotions leave, and removes them [long]", async () => {
    const { lab } = fixture;
    await start("promoted", "node2");
    for (let i = 0; i < 3; i++) {
      await cli("failover", "promote", "promoted_db");
      await refreshed();
    }
    const all = await kept(3);
    assert.deepEqual(
      all.map(({ Reason, Expires }) => [Reason, Boolean(Expires)]),
      [
        ["replaced", true],
        ["replaced", true],
        ["left", true],
      ],
    );
    assert.match((await reported(lab, "kept-copies")).join(), /3 former copies of promoted_data/);
    assert.match(
      await cli("volume", "kept"),
      /promoted_data +node2 +promoted_data +left on its former node +\S+B /,
    );
    await cli("volume", "rm", "--node", "node2", volume);
    await cli("volume", "kept", "--remove", all[0]!.ID, all[1]!.ID);
    await kept(0);
    assert.deepEqual([await reported(lab, "kept-copies"), await rows()], [[], "1"]);

    await refreshed();
    await cli("failover", "promote", "promoted_db");
    await kept(1);
    const output = await project.ok("down", "-v", "--force");
    const name = /promoted_data on node1 stays as (\S+):/.exec(output)?.[1] ?? assert.fail(output);
    await until("the renamed copy", async () => (await kept(1))[0]?.Name === name, WAIT_MS);
    const cat = ["run", "--rm", "--network=none", "-v", `${name}:/data`, "busybox", "cat", "/data/table"];
    assert.equal(await creel(lab, "node1").ok(...cat), "1");
    await project.ok("up", "--now");
    assert.equal(await sh("ls /data"), ".");
  });
});
