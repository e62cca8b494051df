import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import { creel, docker } from "../../src/clients/cli.ts";
import { BALANCED, FolderRepository } from "../../src/database/backups.ts";
import { instant, Shop } from "../../src/database/continuous.ts";
import { condaPostgres, officialImage } from "../../src/database/official-image.ts";
import { killProgram, leader, nodeState, note } from "../../src/faults/faults.ts";
import { loadEverywhere } from "../../src/images/images.ts";
import { nodesReady, restartLostNodes } from "../../src/lab/cluster-setup.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { randomFrom } from "../../src/random.ts";
import { StorageServer } from "../../src/servers/storage-servers.ts";
import { until } from "../../src/wait.ts";

/** `CREEL_TEST_SEED=n CREEL_TEST_ROUNDS=20` repeats a run, or makes it longer. */
const SEED = Number(process.env.CREEL_TEST_SEED);
const ROUNDS = Number(process.env.CREEL_TEST_ROUNDS ?? 6);
const CONTINUOUS = { "creel.backup.continuous": "postgres" };
const OFF_NODE1 = { placement: { constraints: ["node.hostname != node1"] } };
const WAIT_MS = 240_000;

async function prepare(lab: Lab): Promise<Shop> {
  takeOffline(lab);
  await loadEverywhere(lab, [await officialImage()]);
  await docker(lab).ok("swarm", "update", "--dispatcher-heartbeat", "4s");
  return new Shop(lab);
}

/** Waits until the last recovery window reaches the present, and returns all windows. */
function spansUntilNow(shop: Shop): Promise<{ from: number; until: number }[]> {
  const now = Date.now();
  const look = async () => {
    const spans = await shop.spans();
    return (spans.at(-1)?.until ?? 0) > now && spans;
  };
  return until("a span reaches the present", look, WAIT_MS, 1_000);
}

describe("a continuous backup under pgbench", function () {
  this.timeout(1_800_000);
  const fixture = useLab({ nodes: 3, managers: 1 });
  let shop: Shop;
  let stop = async () => {};

  before(async () => {
    shop = await prepare(fixture.lab);
    await new FolderRepository(fixture.lab).init();
    await shop.up({ labels: {}, deploy: { ...OFF_NODE1, labels: CONTINUOUS } });
    await shop.run("pgbench", "-i", "-q");
    await shop.streams();
  });
  afterEach(() => stop());

  /** Kills the database's node in the middle of commits, and restores it. Returns when that was. */
  async function loseNode(): Promise<{ killedAt: number; rows: number[] }> {
    const { lab } = fixture;
    const { Node } = await shop.streams();
    stop = shop.keepBusy();
    await shop.moreCommits(100);
    const killedAt = Date.now();
    await lab.kill(Node);
    await stop();
    await nodeState(lab, "node1", Node, "down");
    assert.match(await shop.creel("backup", "restore", "--lost"), /with its WAL up to \S+Z\n/);
    assert.equal(await until("an answer", () => shop.sql(BALANCED), WAIT_MS), "t");
    return { killedAt, rows: await shop.rows() };
  }

  it("the node is killed: no more than the last second is missing", async () => {
    const { killedAt, rows } = await loseNode();
    shop.assertRows(rows, killedAt - 1_000, true);
    note(
      `${shop.commits.filter(({ id, confirmedAt }) => confirmedAt && !rows.includes(id)).length} rows are lost`,
    );
    shop.keepOnly(rows);
    await restartLostNodes(fixture.lab);
    await nodesReady(fixture.lab);
  });

  it("with synchronous commits nothing is; without the labels, the database has nothing of Creel's", async () => {
    const update = (...args: string[]) => shop.creel("service", "update", "-d", ...args, "shop_db");
    await update("--label-add", "creel.backup.synchronous=true");
    await shop.streams(({ Synchronous }) => Synchronous);
    const { rows } = await loseNode();
    shop.assertRows(rows, Date.now(), true);
    await restartLostNodes(fixture.lab);
    await nodesReady(fixture.lab);
    await shop.streams(({ Synchronous }) => Synchronous);
    await update("--label-rm", "creel.backup.synchronous", "--label-rm", "creel.backup.continuous");
    const left = "select current_setting('synchronous_standby_names') || count(*) from pg_replication_slots";
    await until("no slot and no wait", async () => (await shop.sql(left)) === "0");
    for (const { name } of fixture.lab.nodes)
      await until(
        `no receiver on ${name}`,
        async () => !/creel-receiver/.test(await docker(fixture.lab, name).ok("ps", "-a")),
      );
    await update("--label-add", "creel.backup.continuous=postgres");
  });

  it(`ten random times have exactly their rows, through a restart, a move and the retention (seed ${SEED})`, async () => {
    const { Node } = await shop.streams();
    stop = shop.keepBusy();
    await shop.moreCommits(100);
    const began = await instant();
    await shop.creel("service", "update", "-q", "--force", "shop_db");
    await shop.moreCommits(100);
    await shop.creel("volume", "move", "shop_data", Node === "node2" ? "node3" : "node2");
    await shop.moreCommits(100);
    assert.match(await shop.creel("backup", "run", "shop_data"), /as a base backup/);
    await shop.moreCommits(100);
    await stop();
    const ended = await instant();
    const before = await spansUntilNow(shop);
    assert.ok((before.at(-1)?.from ?? ended) < began, "one span");
    await shop.creel("backup", "update", "--keep-last", "1");
    await shop.creel("backup", "prune");
    assert.deepEqual(
      (await shop.spans()).map(({ from }) => from),
      before.map(({ from }) => from),
    );
    const random = randomFrom(SEED);
    for (let i = 0; i < 10; i++) {
      const time = began + random(ended - began);
      const found = await shop.askAt(
        time,
        `select id from rows\n${BALANCED.replace("= 1", "= 1 as balanced")}`,
      );
      shop.assertRows(found, time);
      assert.match(found, /balanced = "t"/);
    }
    assert.match(
      await shop.creel("backup", "verify", "shop_data"),
      /restores, and recovers to \S+Z; shop_db is healthy/,
    );
  });
});

describe("a continuous backup in trouble", function () {
  this.timeout(1_800_000);
  const fixture = useLab({ nodes: 2, managers: 1 });
  const environment = {
    PGDATA: "/var/lib/postgresql/data/15/db",
    POSTGRES_INITDB_ARGS: "--auth-host=scram-sha-256 --wal-segsize=1",
  };
  const command = ["-c", "max_slot_wal_keep_size=8MB", "-c", "max_wal_size=8MB", "-c", "min_wal_size=2MB"];
  let shop: Shop;

  before(async () => {
    shop = await prepare(fixture.lab);
    await new FolderRepository(fixture.lab).init();
    await shop.up({ environment, command, deploy: OFF_NODE1 });
    await shop.streams();
  });

  it("a database that is dropped after a quiet time comes back", async () => {
    await shop.sql("create database old");
    await spansUntilNow(shop);
    const time = await instant();
    await spansUntilNow(shop);
    await spansUntilNow(shop);
    await shop.sql("drop database old");
    await spansUntilNow(shop);
    const sql = "select count(*) as files from pg_database, pg_ls_dir('base/' || oid) where datname = 'old'";
    assert.match(await shop.askAt(time, sql, "15/db"), /files = "\d{3}"/);
  });

  it("a receiver that is away does not fill the disk; the gap is a problem, and heals", async () => {
    const { lab } = fixture;
    await shop.commit();
    const [first] = await spansUntilNow(shop);
    await lab.kill("node1");
    shop.via = "node2";
    for (let i = 0; i < 6; i++)
      await shop.sql("create table t as select generate_series(1, 150000)", "drop table t", "checkpoint");
    const files = readdirSync(join(lab.dir, "node2/data/volumes/shop_data/_data/15/db/pg_wal"));
    assert.ok(files.length < 30, `${files.length} MB of log are kept`);
    await shop.commit();
    const inGap = await instant();
    await lab.restart("node1");
    shop.via = "node1";
    await shop.problem(/has a gap, and continues from a new base backup: the database dropped WAL/);
    assert.match((await creel(lab).run(["status"])).stdout, /a continuous backup lags or has a gap/);
    await shop.streams();
    await until("it has healed", async () => (await shop.status()).Problems.length === 0, WAIT_MS, 1_000);
    const spans = await spansUntilNow(shop);
    assert.deepEqual([spans.length, spans[0]?.from], [2, first?.from]);
    const { stderr } = await creel(lab).fails(
      "backup",
      "restore",
      "shop_data",
      "--time",
      new Date(inGap).toISOString(),
    );
    assert.match(stderr, /cannot be restored to/);
  });

  it("it goes on with a new major version, and the old one's times can still be reached", async () => {
    const { lab } = fixture;
    await loadEverywhere(lab, [await officialImage("postgres:newer", condaPostgres(18))]);
    await shop.commit();
    const old = await instant();
    const before = await spansUntilNow(shop);
    await shop.up({
      image: "postgres:newer",
      environment: { PGDATA: "/var/lib/postgresql/data/18/db" },
      deploy: OFF_NODE1,
    });
    await until("a new span", async () => (await shop.spans()).length > before.length, WAIT_MS, 1_000);
    await spansUntilNow(shop);
    const { id } = await shop.commit();
    const time = await instant();
    await shop.commit();
    await spansUntilNow(shop);
    const refused = await creel(lab).run(
      ["backup", "restore", "shop_data", "--time", new Date(old).toISOString()],
      { timeout: WAIT_MS },
    );
    assert.match(
      refused.stdout + refused.stderr,
      /the backup is from version 15 .* has version 18.*the data is unchanged/,
    );
    shop.assertRows(await shop.askAt(old, "select id from rows", "15/db"), old);
    await shop.creel("backup", "restore", "shop_data", "--time", new Date(time).toISOString());
    assert.deepEqual(await shop.rows(), [id]);
  });
});

describe("a continuous backup among kills", function () {
  this.timeout(3_600_000);
  const fixture = useLab({ nodes: 3, managers: 3 });
  let server: StorageServer;
  let stop = async () => {};
  afterEach(async () => {
    await stop();
    await server?.kill();
  });

  it(`receiver, leader and repository are killed at random: no gap goes unreported (seed ${SEED})`, async () => {
    const { lab } = fixture;
    const shop = await prepare(lab);
    server = await StorageServer.s3(lab);
    await shop.creel(
      "backup",
      "init",
      ...server.initArguments,
      "--password-file",
      new FolderRepository(lab).passwordFile,
      "--schedule",
      "off",
      "--verify-schedule",
      "off",
    );
    await shop.up({ deploy: { placement: { constraints: ["node.hostname == node1"] } } });
    await shop.run("pgbench", "-i", "-q");
    await shop.streams();
    const [first] = await spansUntilNow(shop);
    stop = shop.keepBusy();
    const random = randomFrom(SEED);
    const times: number[] = [];
    let isReported = false;
    const meanwhile = async () => {
      await delay(random(15_000));
      await shop.moreCommits(10);
      times.push(await instant());
    };
    const kill = async (node: string) => {
      // the database's node is never killed as a whole
      const isWhole = node !== "node1" && random(10) < 7;
      await (isWhole ? lab.kill(node) : killProgram(lab, node, "creeld"));
      await meanwhile();
      await restartLostNodes(lab);
    };
    const faults: Record<string, () => Promise<void>> = {
      receiver: async () => kill((await shop.streams()).Receiver),
      leader: async () => kill(await until("a leader", () => leader(lab, "node1"))),
      async repository() {
        await server.kill();
        await meanwhile();
        await shop.problem(/lags: .*repository/);
        await server.start();
      },
    };
    const offset = random(3);
    for (let round = 0; round < ROUNDS; round++) {
      const [name, fault] = Object.entries(faults)[round < 3 ? (round + offset) % 3 : random(3)] ?? [];
      note(`round ${round}: the ${name}`);
      await fault?.();
      await nodesReady(lab);
      await shop.streams();
      isReported ||= (await shop.status()).Problems.some((text) => text.includes("has a gap"));
    }
    await stop();
    const spans = await spansUntilNow(shop);
    assert.ok(isReported || (spans.length === 1 && spans[0]?.from === first?.from), JSON.stringify(spans));
    for (const time of times.filter((each) =>
      spans.some(({ from, until: end }) => from <= each && each <= end),
    ))
      shop.assertRows(await shop.askAt(time, "select id from rows"), time);
    await until(
      "no problem is left",
      async () => (await shop.status()).Problems.length === 0,
      WAIT_MS,
      1_000,
    );
  });
});
