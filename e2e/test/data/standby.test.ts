import assert from "node:assert/strict";
import { existsSync, globSync, mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import { creel } from "../../src/clients/cli.ts";
import { Project } from "../../src/clients/project.ts";
import { FolderRepository } from "../../src/database/backups.ts";
import { Shop } from "../../src/database/continuous.ts";
import { standbyRefreshed } from "../../src/database/failover-writer.ts";
import { officialImage } from "../../src/database/official-image.ts";
import { nodeState } from "../../src/faults/faults.ts";
import { keptCopies } from "../../src/faults/snapshots.ts";
import { busyboxImage, loadEverywhere } from "../../src/images/images.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { startLab } from "../../src/lab/temporary-lab.ts";
import { until } from "../../src/wait.ts";

type ClusterVolume = { Name: string; Node: string; Standby?: { Node: string; At: string } };

const WAIT_MS = 300_000;
const deploy = {
  labels: { "creel.standby": "10s" },
  placement: { constraints: ["node.labels.spare != true"] },
};

describe("a standby copy", function () {
  this.timeout(1_200_000);
  let lab: Lab;
  let remove: () => Promise<void>;
  beforeEach(async () => {
    // a separate disk, since a standby copy requires a share of the disk to be free
    ({ lab, remove } = await startLab({ nodes: 2, managers: 1, disk: { kind: "ext4", megabytes: 3_000 } }));
    takeOffline(lab);
    await creel(lab).ok("node", "update", "--label-add=spare=true", "node1");
  });
  afterEach(() => remove());

  const volumes = () => lab.rest("node1").get<ClusterVolume[]>("/creel/volumes");
  const generations = () => globSync(join(lab.dir, "node1/data/backups/standby/*/*"));
  const allowNode1 = () => creel(lab).ok("node", "update", "--label-rm=spare", "node1");
  const refreshed = () => standbyRefreshed(lab, "node1");

  /** A service on node2 with a volume, a folder and a single file. */
  async function start(): Promise<Project> {
    await loadEverywhere(lab, [await busyboxImage()]);
    const srv = join(lab.dir, "srv");
    mkdirSync(srv);
    for (const { name } of lab.nodes) lab.exec(name, ["mount", "-t", "tmpfs", "none", srv]);
    lab.exec("node2", ["sh", "-c", `mkdir ${srv}/uploads; touch ${srv}/app.db`]);
    const app = {
      image: "busybox",
      command: "sleep 9999",
      init: true,
      restart: "always",
      deploy,
      volumes: ["data:/data", `${srv}/uploads:/uploads`, `${srv}/app.db:/app.db`],
    };
    const project = new Project(lab, "site").write({
      "compose.yaml": JSON.stringify({ services: { app }, volumes: { data: {} } }),
    });
    await project.ok("up");
    await project.sh(
      "app",
      "cd /data; echo old > row; echo x > gone; busybox touch -d 2020-01-01 row; busybox chown 70 .",
    );
    // also while no other node may run the service
    await refreshed();
    await allowNode1();
    return project;
  }

  it("brings a lost node's volumes and folders back without a repository", async () => {
    const project = await start();
    await project.sh(
      "app",
      "cd /data; echo new > row; rm gone; busybox touch -d 2020-01-01 row; echo photo > /uploads/a; echo file > /app.db",
    );
    await refreshed();
    await lab.kill("node2");
    assert.match(await project.ok("backup", "restore", "--lost"), /from the standby copy/);
    assert.equal(
      await project.sh("app", "cat /data/* /uploads/a /app.db; busybox stat -c %u /data"),
      "new\nphoto\nfile\n70",
    );
    await until("the used copy is deleted", async () => generations().length === 0);
  });

  it("pauses nothing while nothing changes, stays whole on a full disk, and outlives its node's removal [long]", async () => {
    const project = await start();
    await refreshed();
    const since = Date.now() / 1000;
    await refreshed();
    const pauses = (from: number) =>
      creel(lab, "node2").ok(
        "events",
        `--since=${from}`,
        `--until=${Date.now() / 1000}`,
        "--filter=event=pause",
      );
    assert.deepEqual([(await pauses(1)) !== "", await pauses(since)], [true, ""]);

    const backups = join(lab.dir, "node1/data/backups");
    lab.exec("node1", ["mount", "-t", "tmpfs", "-o", "size=20m", "none", backups]);
    await refreshed();
    await project.sh("app", "busybox head -c 30000000 /dev/urandom > /data/large; echo new > /data/row");
    await until(
      "the problem",
      async () => /is stale.*disk space/s.test((await project.run(["status"])).stdout),
      WAIT_MS,
      5_000,
    );
    await until(
      "only the last copy is there",
      async () =>
        lab.exec("node1", ["sh", "-c", `cat ${backups}/standby/*/*/0/_data/row`]).stdout === "old\n",
    );
    lab.exec("node1", ["umount", "-l", backups]);
    await refreshed();

    await lab.kill("node2");
    await nodeState(lab, "node1", "node2", "down");
    await project.ok("node", "rm", "--force", "node2");
    await until("status has both commands", async () =>
      /creel backup restore site_data.*creel volume adopt site_data NODE/s.test(
        (await project.run(["status"])).stdout,
      ),
    );
    assert.ok(
      !existsSync(join(lab.dir, "node1/data/volumes/site_data")),
      "it has started with an empty volume",
    );
    await project.ok("volume", "adopt", "site_data", "node1");
    await project.ok("down");
    const { Name } = await until("its volume", async () =>
      (await volumes()).find((each) => each.Name.startsWith("site_data.standby-")),
    );
    assert.equal(readFileSync(join(lab.dir, "node1/data/volumes", Name, "_data/row"), "utf8"), "new\n");
  });

  it("from before a wipe is kept if the volume moves before the next refresh [long]", async () => {
    await loadEverywhere(lab, [await busyboxImage()]);
    const cli = creel(lab);
    const options = [
      "--label=creel.standby=10s",
      "--constraint=node.labels.spare!=true",
      "--mount=source=db,target=/data",
    ];
    await cli.ok("service", "create", "-q", "--name=db", "--init", ...options, "busybox", "sleep", "9999");
    await cli.ok("exec", "db", "sh", "-c", "echo rows > /data/table");
    await refreshed();
    await allowNode1();
    await cli.ok("service", "update", "-q", "--label-add=creel.standby=1h", "db");
    await until("the running refresh's end", async () => {
      const before = (await volumes())[0]?.Standby?.At;
      await delay(15_000);
      return before === (await volumes())[0]?.Standby?.At;
    });
    await cli.ok("exec", "db", "rm", "/data/table");
    await cli.ok("volume", "move", "db", "node1");
    const { ID } = await until("the kept copy", async () =>
      (await keptCopies(lab)).find(({ Reason }) => ["shrunk", "emptied"].includes(Reason)),
    );
    await cli.ok("backup", "restore", "db", "--snapshot", ID);
    assert.equal(await until("the data", () => cli.ok("exec", "db", "cat", "/data/table")), "rows");
  });

  it("reports a long pause, for which commands wait [long]", async () => {
    const project = await start();
    const pauses = async () =>
      (await lab.rest("node1").get<{ Risks: { Kind: string }[] }>("/creel/status")).Risks.some(
        ({ Kind }) => Kind === "standby-pause",
      );
    // many files that keep changing, each of which the pause has to copy
    const touch = "while :; do busybox touch /data/many/*; sleep 0.5; done";
    await project.sh(
      "app",
      `mkdir /data/many; cd /data/many; busybox truncate -s 16M $(busybox seq 200); (${touch}) >/dev/null 2>&1 &`,
    );
    for (
      const end = Date.now() + WAIT_MS;
      !(await pauses());
      assert.ok(Date.now() < end, "no pause is reported")
    )
      assert.equal(await project.sh("app", "cat /data/row"), "old");
    assert.match(
      (await project.run(["status"])).stdout,
      /site_app was paused for [\d.]+ s.*XFS\s+or\s+btrfs/s,
    );
  });

  for (const hasWal of [false, true])
    it(`of a busy PostgreSQL ${hasWal ? "yields to its newer WAL" : "has all that the restore claims, and gets a successor"} [long]`, async () => {
      const shop = new Shop(lab);
      await Promise.all([loadEverywhere(lab, [await officialImage()]), new FolderRepository(lab).init()]);
      await shop.up({
        deploy,
        labels: hasWal ? { "creel.backup.continuous": "postgres", "creel.backup.synchronous": "true" } : {},
      });
      await allowNode1();
      await (hasWal
        ? shop.streams(({ Receiver }) => Receiver === "node1")
        : shop.creel("backup", "run", "shop_data"));
      await shop.run("pgbench", "-i", "-q");
      const stop = shop.keepBusy();
      for (let i = 0; i < 3; i++) await refreshed();
      await shop.moreCommits(20);
      await lab.kill("node2");
      await stop();
      const said = await shop.creel("backup", "restore", "--lost");
      assert.match(said, hasWal ? /with its WAL/ : /from the standby copy/);
      shop.assertRows(
        await shop.rows(),
        hasWal ? Date.now() : Date.parse(/restores to (\S+);/.exec(said)?.[1] ?? assert.fail(said)),
        true,
      );
      assert.equal(
        await shop.sql(
          "select sum(abalance) = (select sum(delta) from pgbench_history) from pgbench_accounts",
        ),
        "t",
      );
      if (hasWal) return;
      await lab.restart("node2");
      takeOffline(lab);
      await refreshed();
      assert.deepEqual(
        (await volumes()).map(({ Node, Standby }) => [Node, Standby?.Node]),
        [
          ["node1", "node2"],
          ["node2", undefined],
        ],
      );
    });
});
