import assert from "node:assert/strict";
import { readdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { creel } from "../../src/clients/cli.ts";
import { FolderRepository } from "../../src/database/backups.ts";
import { Shop } from "../../src/database/continuous.ts";
import { officialImage } from "../../src/database/official-image.ts";
import { loadEverywhere } from "../../src/images/images.ts";
import { restartLostNodes } from "../../src/lab/cluster-setup.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { until } from "../../src/wait.ts";

const WAIT_MS = 600_000;
const CONNECTIONS = 12;
const SPOOL_DISK_MB = 64;

describe("a synchronous backup does not keep its database down", function () {
  this.timeout(1_800_000);
  const fixture = useLab({ nodes: 2, managers: 1 });
  let shop: Shop;
  let repository: FolderRepository;
  const update = (...args: string[]) => shop.creel("service", "update", "-d", ...args, "shop_db");
  const outage = () =>
    until(
      "an outage",
      async () => /shop_db cannot commit/.test((await creel(fixture.lab).run(["status"])).stdout),
      WAIT_MS,
      3_000,
    );

  before(async () => {
    const { lab } = fixture;
    [shop, repository] = [new Shop(lab), new FolderRepository(lab)];
    takeOffline(lab);
    await Promise.all([loadEverywhere(lab, [await officialImage()]), repository.init()]);
    await shop.up({
      labels: {},
      command: ["-c", `max_connections=${CONNECTIONS}`],
      environment: { POSTGRES_INITDB_ARGS: "--auth=scram-sha-256 --wal-segsize=1" },
      deploy: { placement: { constraints: ["node.hostname == node1"] } },
    });
  });
  beforeEach(async () => {
    await restartLostNodes(fixture.lab);
    takeOffline(fixture.lab);
    await update("--label-add=creel.backup.continuous=postgres", "--label-add=creel.backup.synchronous=true");
    await shop.streams(({ Synchronous }) => Synchronous);
  });

  it("a receiver takes over although waiting commits have all connections", async () => {
    await fixture.lab.kill("node2");
    const commits: Promise<unknown>[] = [];
    let refusal = "";
    const connect = async () => {
      commits.push(
        shop.commit().catch((error: Error) => {
          refusal += error.message;
        }),
      );
      return /too many clients/.test(refusal);
    };
    await until("all connections are taken", connect, WAIT_MS, 1_000);
    await outage();
    await restartLostNodes(fixture.lab);
    takeOffline(fixture.lab);
    await Promise.all(commits);
    await shop.commit();
    assert.ok((await shop.rows()).length >= CONNECTIONS);
  });

  it("with the repository away, the receiver stops at its limit and commits go on", async () => {
    const { lab } = fixture;
    const spool = join(lab.dir, "node2/data/backups/logs");
    const sh = (script: string) => lab.exec("node2", ["sh", "-ec", script]).stdout.trim();
    await update("--label-rm=creel.backup.continuous", "--label-rm=creel.backup.synchronous");
    await until("an empty spool", async () => readdirSync(spool).length === 0, WAIT_MS);
    sh(`mount -t tmpfs -o size=${SPOOL_DISK_MB}m none ${spool}`);
    await update("--label-add=creel.backup.continuous=postgres", "--label-add=creel.backup.synchronous=true");
    await shop.streams(({ Synchronous }) => Synchronous);
    renameSync(repository.path, `${repository.path}.away`);
    // Otherwise a restic that is uploading right now would create the folder again.
    writeFileSync(repository.path, "");
    try {
      for (let i = 0; i < SPOOL_DISK_MB / 2; i++)
        await shop.sql(
          "select pg_logical_emit_message(true, '', repeat('x', 2000000))",
          "select pg_sleep(0.3)",
        );
      await shop.commit();
      await shop.problem(/no disk space for more WAL.*synchronous commits are off/);
      const used = Number.parseInt(sh(`du -sm ${spool}`), 10);
      assert.ok(used < 0.75 * SPOOL_DISK_MB, `${used} MB`);
    } finally {
      rmSync(repository.path);
      renameSync(`${repository.path}.away`, repository.path);
    }
    await shop.streams(({ Synchronous }) => Synchronous);
    assert.match(await shop.creel("backup", "verify", "shop_data"), /restores, and recovers to/);
  });

  it("removing the labels releases commits although Creel cannot log in", async () => {
    const login = (from: string, to: string) =>
      shop
        .creel(
          "exec",
          "shop_db",
          "sh",
          "-c",
          `sed -i '/^host all all all/!s/${from}$/${to}/' $PGDATA/pg_hba.conf`,
        )
        .then(() => shop.sql("select pg_reload_conf()"));
    await login("scram-sha-256", "reject");
    await fixture.lab.kill("node2");
    const commit = shop.commit();
    await outage();
    await update("--label-rm=creel.backup.continuous", "--label-rm=creel.backup.synchronous");
    await commit;
    await until("no problem", async () => (await shop.status()).Problems.length === 0, WAIT_MS, 1_000);
    await login("reject", "scram-sha-256");
    await until(
      "no slot",
      async () => (await shop.sql("select count(*) from pg_replication_slots")) === "0",
      WAIT_MS,
      1_000,
    );
  });
});
