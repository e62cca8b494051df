// Real databases on machines that return from a provider's snapshot, and databases that shrink by themselves.
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { buildImage } from "../../../tools/src/image.ts";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import { debianFiles } from "../../acceptance/images/debian.ts";
import { redisImage } from "../../acceptance/images/redis.ts";
import { creel } from "../../src/clients/cli.ts";
import { Project } from "../../src/clients/project.ts";
import { FolderRepository } from "../../src/database/backups.ts";
import { instant, Shop } from "../../src/database/continuous.ts";
import { officialImage } from "../../src/database/official-image.ts";
import { distinct } from "../../src/database/programs.ts";
import { standbyRefreshed } from "../../src/faults/disk-faults.ts";
import {
  followAdvice,
  keptCopies,
  pruneVolumes,
  reported,
  returnToSnapshot,
} from "../../src/faults/snapshots.ts";
import { loadEverywhere } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { until } from "../../src/wait.ts";

const WAIT_MS = 240_000;
const MANY = "insert into rows select generate_series(1001, 6000)";

/** Commits 10 rows, takes a snapshot, uploads 5,000 more, and returns to the snapshot. Returns the time of the failure. */
async function rewindPostgres(lab: Lab, shop: Shop): Promise<number> {
  takeOffline(lab);
  await Promise.all([loadEverywhere(lab, [await officialImage()]), new FolderRepository(lab).init()]);
  await shop.up({ deploy: { placement: { constraints: [`node.hostname==${lab.nodes.at(-1)!.name}`] } } });
  const { Node } = await shop.streams();
  for (let i = 0; i < 10; i++) await shop.commit();
  lab.disk(Node).snapshot();
  await shop.sql(MANY);
  const time = await instant();
  await shop.commit();
  const isUploaded = async () => {
    const { Places } = await lab
      .rest("node1")
      .get<{ Places: { Backup?: { Stream?: { StoredUntil?: string } } }[] }>("/creel/backups");
    return Date.parse(Places[0]?.Backup?.Stream?.StoredUntil ?? "") > time + 1_000;
  };
  await until(
    "the WAL is uploaded",
    async () => (await shop.sql("select txid_current()")) && isUploaded(),
    WAIT_MS,
    2_000,
  );
  await returnToSnapshot(lab, Node);
  assert.equal((await shop.rows()).length, 10);
  // the restored database soon writes past the position of the lost WAL
  await shop.sql("create table later as select generate_series(1, 200000)");
  await until("the problem", async () => (await reported(lab, "older-data"))[0], WAIT_MS);
  await shop.problem(/has a gap/);
  await shop.streams();
  return time;
}

describe("PostgreSQL on the only server, which returns from a snapshot", function () {
  this.timeout(1_200_000);
  const fixture = useLab({ nodes: 1, managers: 1, diskMegabytes: 3_000 });

  it("is restored to just before the failure, also after backups and a prune", async () => {
    const { lab } = fixture;
    const shop = new Shop(lab);
    const time = await rewindPostgres(lab, shop);
    await shop.creel(
      "backup",
      "update",
      "--keep-last=1",
      "--keep-daily=0",
      "--keep-weekly=0",
      "--keep-monthly=0",
    );
    await shop.creel("backup", "run");
    const latest = await creel(lab).run(["backup", "restore", "shop_data"], { timeout: WAIT_MS });
    assert.match(latest.stderr, /has returned to older data.* --snapshot newer/);
    assert.match(await shop.askAt(time, "select count(*) from rows"), /count = "5010"/);
    await followAdvice(lab, "older-data", "backup restore");
    assert.equal((await shop.rows()).length, 5_011);
    await shop.streams();
    assert.deepEqual(await reported(lab, "older-data"), []);
  });
});

describe("PostgreSQL on a worker, which returns from a snapshot", function () {
  this.timeout(1_200_000);
  const fixture = useLab({ nodes: 2, managers: 1, diskMegabytes: 3_000 });

  it("gets all commits back with the advised command", async () => {
    const shop = new Shop(fixture.lab);
    await rewindPostgres(fixture.lab, shop);
    await followAdvice(fixture.lab, "older-data", "backup restore");
    assert.equal((await shop.rows()).length, 5_011);
  });
});

describe("PostgreSQL's newest rows survive a prune", function () {
  this.timeout(1_200_000);
  const fixture = useLab({ nodes: 2, managers: 1, diskMegabytes: 3_000 });
  const labels = { "creel.standby": "10s" };
  let shop: Shop;
  const ids = (): Promise<string> =>
    until("the rows", () => shop.sql("select string_agg(id::text, ',' order by id) from rows"), WAIT_MS, 500);
  async function adopt(node: string): Promise<void> {
    await shop.creel("service", "scale", "shop_db=0");
    await until(
      "the adoption",
      () => shop.creel("volume", "adopt", "shop_data", node).then(() => true),
      WAIT_MS,
    );
    await shop.creel("service", "scale", "shop_db=1");
  }

  before(async () => {
    const { lab } = fixture;
    takeOffline(lab);
    await loadEverywhere(lab, [await officialImage()]);
    shop = new Shop(lab);
    await shop.creel("node", "update", "--availability=pause", "node2");
    await shop.up({ labels });
    await shop.creel("node", "update", "--availability=active", "node2");
    await shop.sql("create table if not exists rows (id int)", "insert into rows values (1)");
    await standbyRefreshed(lab, "node1", "shop_data");
  });

  it("if the only manager returns from a snapshot that was taken before a promotion", async () => {
    const { lab } = fixture;
    lab.disk("node1").snapshot();
    await shop.creel("failover", "promote", "shop_db");
    assert.equal(await ids(), "1");
    await shop.sql("insert into rows values (2)");
    await returnToSnapshot(lab, "node1");
    const text = await until("the problem", async () => (await reported(lab, "later-volume"))[0], WAIT_MS);
    assert.match(text, /node2 has a later volume shop_data .*creel volume adopt shop_data node2/s);
    await until(
      "the later task stops",
      async () => (await creel(lab, "node2").ok("ps", "-q")) === "",
      WAIT_MS,
    );
    assert.match(await pruneVolumes(lab, "node2"), /Skipped shop_data,/);
    await adopt("node2");
    assert.deepEqual([await ids(), await reported(lab, "later-volume")], ["1,2", []]);
  });

  it("after a fail-back", async () => {
    await adopt("node1");
    assert.equal(await ids(), "1");
    assert.match(await pruneVolumes(fixture.lab, "node2"), /Skipped shop_data,/);
    await adopt("node2");
    assert.equal(await ids(), "1,2");
  });

  it("after a deployment has renamed its volume", async () => {
    const file = join(fixture.lab.dir, "shop", "compose.yaml");
    const original = readFileSync(file, "utf8");
    writeFileSync(file, original.replace('"data:', '"data2:').replace('"data":', '"data2":'));
    await shop.creel("up", "--now", "--yes", "-f", file, "--accept-loss", "data:data:data2");
    assert.match(await pruneVolumes(fixture.lab, "node2"), /Skipped shop_data,/);
    writeFileSync(file, original);
    await shop.creel("up", "--now", "--yes", "-f", file, "--accept-loss", "data:data2:data");
    assert.equal(await ids(), "1,2");
  });
});

describe("a database that shrinks by itself", function () {
  this.timeout(1_200_000);
  const fixture = useLab({ nodes: 2, managers: 1, diskMegabytes: 3_000 });

  async function start(name: string, image: Buffer, db: object) {
    const { lab } = fixture;
    takeOffline(lab);
    await loadEverywhere(lab, [image]);
    const service = {
      ...db,
      restart: "always",
      volumes: ["data:/data"],
      deploy: { labels: { "creel.standby": "10s" } },
    };
    const project = new Project(lab, name).write({
      "compose.yaml": JSON.stringify({ services: { db: service }, volumes: { data: {} } }),
    });
    await project.ok("up", "--now");
    const sh = (script: string) => until(script, () => project.sh("db", script), WAIT_MS);
    return { project, sh, refreshed: () => standbyRefreshed(lab, "node1", `${name}_data`) };
  }

  it("keeps its replication and bounded space while Redis rewrites its AOF", async () => {
    const { lab } = fixture;
    const command = "--appendonly yes --appendfsync always --auto-aof-rewrite-percentage 0";
    const { project, sh, refreshed } = await start("redis", await redisImage(7), {
      image: "redis:7",
      command,
    });
    for (let round = 1; round <= 3; round++) {
      await sh(
        "head -c 1000000 /dev/zero > /tmp/value; for i in 1 2 3 4 5 6; do redis-cli -x set big < /tmp/value; done",
      );
      await refreshed();
      await sh(
        `redis-cli del big; redis-cli set round ${round}; redis-cli bgrewriteaof; while [ $(du -sk /data | cut -f1) -gt 500 ]; do sleep 1; done; echo done`,
      );
      await refreshed();
      const isBounded = async () => [1, 2].includes((await keptCopies(lab)).length);
      await until("only the latest and the largest copy", isBounded, WAIT_MS);
    }
    assert.deepEqual(await reported(lab, "standby-stale"), []);
    await project.ok("failover", "promote", "redis_db");
    assert.equal(await sh("redis-cli get round"), "3");
    await project.ok("down", "-v", "--force");
  });

  it("is promoted although SQLite removes its WAL when it stops", async () => {
    const image = await buildImage({
      tag: "sqlite:3",
      files: distinct(debianFiles("bookworm", ["sqlite3"], [])),
    });
    const script = `mkfifo /tmp/sql; exec 3<>/tmp/sql; trap 'echo .quit >&3; wait' TERM
      echo 'pragma journal_mode=wal; pragma wal_autocheckpoint=0; create table if not exists t (n, b);' >&3
      sqlite3 /data/app.db <&3 & wait`;
    const { project, sh, refreshed } = await start("sqlite", image, {
      image: "sqlite:3",
      command: ["sh", "-c", script],
    });
    const update = "update t set n = n + 1, b = randomblob(100000);";
    await sh(
      `(echo 'insert into t values (0, 0);'; for i in $(seq 80); do echo '${update}'; done) > /tmp/sql; echo sent`,
    );
    await until(
      "the WAL has grown",
      async () => (await sh("sqlite3 /data/app.db 'select n from t'")) === "80",
      WAIT_MS,
    );
    await refreshed();
    await project.ok("failover", "promote", "sqlite_db");
    assert.equal(await sh("sqlite3 /data/app.db 'select n from t'"), "80");
    assert.match(
      (await reported(fixture.lab, "data-shrunk")).join(),
      /sqlite_data has lost most of its data/,
    );
  });
});
