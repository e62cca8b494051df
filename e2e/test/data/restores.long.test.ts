import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { closeSync, constants, openSync, rmSync } from "node:fs";
import { join } from "node:path";
import { root } from "../../../tools/src/root.ts";
import { install, PREVIOUS_RELEASE, useRelease } from "../../release/releases.ts";
import { creel } from "../../src/clients/cli.ts";
import { Project } from "../../src/clients/project.ts";
import { FolderRepository } from "../../src/database/backups.ts";
import { instant, Shop } from "../../src/database/continuous.ts";
import { officialImage } from "../../src/database/official-image.ts";
import { note } from "../../src/faults/faults.ts";
import { loadEverywhere } from "../../src/images/images.ts";
import { nodesReady, restartLostNodes } from "../../src/lab/cluster-setup.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { randomFrom } from "../../src/random.ts";
import { StorageServer, useNewestRestic } from "../../src/servers/storage-servers.ts";
import { until } from "../../src/wait.ts";

const WAIT_MS = 600_000;
/** `CREEL_TEST_SEED=n CREEL_TEST_ROUNDS=20` repeats a run, or makes it longer. */
const SEED = Number(process.env.CREEL_TEST_SEED);
const ROUNDS = Number(process.env.CREEL_TEST_ROUNDS ?? 6);
const PGDATA = "/var/lib/postgresql/data";
const CONTINUOUS = { "creel.backup.continuous": "postgres" };
const METHODS = {
  synchronous: { ...CONTINUOUS, "creel.backup.synchronous": "true" },
  continuous: CONTINUOUS,
  dump: {
    "creel.backup.path": PGDATA,
    "creel.backup.dump": "pg_basebackup -h 127.0.0.1 -U shop -D - -Ft -X fetch -c fast",
    "creel.backup.restore": `tar -x -C ${PGDATA}`,
  },
  pause: {},
};
const FAULTS = ["a stale lock", "removed snapshots", "an outage of S3"] as const;

describe(`a lost node's database is restored from S3 with all that the restore claims (seed ${SEED})`, function () {
  this.timeout(1_800_000);
  const random = randomFrom(SEED);
  const pick = <T>(list: readonly T[]): T => list[random(list.length)] ?? assert.fail();
  let server: StorageServer;
  after(() => server?.kill());
  const fixture = useLab({ nodes: 3, managers: 1 });
  const env = () => ({
    PATH: process.env.PATH,
    ...{ AWS_ACCESS_KEY_ID: "creel", AWS_SECRET_ACCESS_KEY: "se cret" },
    RESTIC_REPOSITORY: server.initArguments[0],
    RESTIC_PASSWORD_FILE: join(fixture.lab.dir, "password"),
    RESTIC_CACHE_DIR: join(fixture.lab.dir, "cache"),
  });
  /** Retries, since an upload may hold a lock. */
  const restic = (...args: string[]) =>
    until(`restic ${args[0]}`, async () => spawnSync("restic", args, { env: env() }).status === 0, WAIT_MS);

  before(async () => {
    const { lab } = fixture;
    takeOffline(lab);
    useNewestRestic(lab, "node1", "node3");
    await loadEverywhere(lab, [await officialImage()]);
    server = await StorageServer.s3(lab);
    const options = [
      "--password-file",
      new FolderRepository(lab).passwordFile,
      "--schedule=off",
      "--verify-schedule=off",
    ];
    await new Shop(lab).creel("backup", "init", ...server.initArguments, ...options);
  });

  /**
   * Leaves a stale exclusive lock, like an interrupted prune: kills a restic that holds it while waiting for a new
   * password.
   */
  async function leaveLock(): Promise<void> {
    const fifo = join(fixture.lab.dir, "fifo");
    spawnSync("mkfifo", [fifo]);
    const start = () =>
      spawn("restic", ["key", "passwd", "--new-password-file", fifo], { env: env(), stdio: "ignore" });
    let child = start();
    const open = async () => {
      if (child.exitCode !== null) child = start();
      return openSync(fifo, constants.O_WRONLY | constants.O_NONBLOCK);
    };
    const file = await until("restic has its lock", open, WAIT_MS);
    child.kill("SIGKILL");
    await once(child, "exit");
    closeSync(file);
  }

  const deployedVolumes: string[] = [];
  for (let round = 0; round < ROUNDS; round++) {
    // each run begins with the hardest case
    const method = round === 0 ? "synchronous" : pick(Object.keys(METHODS) as (keyof typeof METHODS)[]);
    const fault = round === 0 ? FAULTS[0] : pick(FAULTS);
    const [data = "", ...others] =
      round === 0
        ? ["data", "backups"]
        : Array.from({ length: 1 + random(3) }, (_, i) => `${pick(["a", "m", "z"])}${round}${i}`);
    const segment = round === 0 ? 64 : pick([1, 16]);
    const hasLog = method === "synchronous" || method === "continuous";

    it(`${round}: ${method} on ${[data, ...others].join(", ")}, with ${fault}`, async () => {
      const { lab } = fixture;
      const shop = new Shop(lab);
      const backUp = () => shop.creel("backup", "run", `shop_${data}`);
      // Each round gives the same service a new volume.
      const accept = deployedVolumes.map((old) => `--accept-loss=data:${old}:${data}`);
      deployedVolumes.push(data);
      await shop.up(
        {
          volumes: [`${data}:${PGDATA}`, ...others.map((name) => `${name}:/${name}`)],
          labels: METHODS[method],
          environment: { POSTGRES_INITDB_ARGS: `--wal-segsize=${segment}` },
          deploy: { placement: { constraints: ["node.hostname != node1"] } },
        },
        ...accept,
      );
      await shop.sql("alter system set work_mem = '7MB'", "alter system set recovery_min_apply_delay = '1d'");
      await shop.commit();
      if (hasLog) await shop.streams();
      else if (fault === "removed snapshots") await backUp();
      await shop.commit();
      for (const name of others)
        await shop.creel("exec", "shop_db", "sh", "-c", `echo ${name} > /${name}/file`);
      const [, ids = ""] = /backed up as (\w{8}(?:, \w{8})*)/.exec(await backUp()) ?? [];
      let promised = await instant();

      if (fault === "a stale lock") await leaveLock();
      if (fault === "removed snapshots") await restic("forget", ...ids.split(", "));
      if (fault === "an outage of S3") await server.kill();
      const writesFrom = await instant();
      for (let i = 0; i < 20; i++) await shop.commit();
      if (method === "synchronous") promised = await instant();
      const [place] = (await shop.status()).Places;
      await lab.kill(place?.Node ?? "");
      await server.start();

      const first = await creel(lab).run(["backup", "restore", "--lost"], { timeout: WAIT_MS });
      note(first.stdout + first.stderr);
      // an earlier base backup and its WAL can replace a database's missing snapshot
      const isShort = fault === "removed snapshots" && (!hasLog || others.length > 0);
      assert.equal(first.code, isShort ? 1 : 0, first.stdout + first.stderr);
      if (isShort) assert.match(first.stderr, /is missing in the repository.*--accept-loss/);
      const said = isShort ? await shop.creel("backup", "restore", "--lost", "--accept-loss") : first.stdout;
      const claimed = new RegExp(`shop_${data}: restores to (\\S+);`).exec(said)?.[1] ?? assert.fail(said);
      const rows = await shop.rows();
      shop.assertRows(rows, Date.parse(claimed), true);
      if (hasLog || !isShort) shop.assertRows(rows, promised, true);
      if (!hasLog) assert.ok(Date.parse(claimed) < writesFrom);
      assert.equal(await shop.sql("show work_mem"), "7MB");
      for (const name of isShort ? [] : others)
        assert.equal((await shop.creel("exec", "shop_db", "cat", `/${name}/file`)).trim(), name);
    });
  }

  afterEach(async () => {
    const { lab } = fixture;
    await server.start();
    await restartLostNodes(lab);
    takeOffline(lab);
    useNewestRestic(lab, "node3");
    await nodesReady(lab);
    await new Shop(lab).creel("stack", "rm", "shop");
    await restic("unlock", "--remove-all");
  });
});

describe("a database got a new volume after the last backup of the state, and all machines are lost", function () {
  this.timeout(1_800_000);
  const fixture = useLab({ nodes: 1 });

  it("the recovery refuses the old volume, and its advice brings all rows back", async () => {
    const { lab } = fixture;
    const [shop, repository] = [new Shop(lab), new FolderRepository(lab)];
    takeOffline(lab);
    await Promise.all([loadEverywhere(lab, [await officialImage()]), repository.init()]);
    await shop.up();
    await shop.streams();
    await shop.creel("backup", "run");
    const current = { volumes: [`new:${PGDATA}`] };
    await shop.up(current, "--accept-loss=data:data:new");
    await until(
      "its base backup",
      async () => /shop_new .*WAL only to the repository/.test(await shop.creel("backup", "status")),
      WAIT_MS,
      3_000,
    );
    await shop.commit();
    assert.match(await shop.creel("backup", "verify", "shop_new"), /restores, and recovers to/);

    await lab.kill("node1");
    rmSync(join(lab.dir, "node1/data"), { recursive: true });
    await lab.restart("node1");
    takeOffline(lab);
    const state = join(lab.dir, "state");
    repository.restic("restore", "latest", "--tag=state", `--target=${state}`);
    await shop.creel("load", "-i", join(state, "images.tar"));
    await shop.creel(
      "cluster",
      "restore",
      join(state, "cluster.backup"),
      "--password-file",
      repository.passwordFile,
    );
    const { code, stderr } = await creel(lab).run(["backup", "restore", "--lost"], { timeout: WAIT_MS });
    assert.equal(code, 1);
    assert.match(stderr, /Not restored: shop_new.*creel backup restore shop_new/);
    assert.match(stderr, /shop_data can be restored only to .* may have replaced it/);
    await shop.creel("backup", "restore", "shop_new");
    await shop.up(current, "--accept-loss=data:data:new");
    assert.deepEqual(await shop.rows(), [1]);
  });
});

describe("a newly deployed database with a continuous backup", function () {
  this.timeout(1_800_000);
  const fixture = useLab({ nodes: 1 });

  it("is copied into a preview with its WAL, and gets into a backup of the state", async () => {
    const { lab } = fixture;
    const shop = new Shop(lab);
    takeOffline(lab);
    await Promise.all([loadEverywhere(lab, [await officialImage()]), new FolderRepository(lab).init()]);
    await shop.up();
    await shop.streams();
    await shop.commit();
    await shop.creel("backup", "update", "--schedule=0 0 29 2 *");
    await shop.creel("preview", "update", "--allow-copy", "shop-preview=shop");
    const project = new Project(lab, "copy").write({
      "creel.yaml": `environments:
  staging: {context: lab, files: compose.yaml, stack: shop}
previews: {context: lab, files: compose.yaml, stack: shop-preview, host: "{name}.preview.internal", copy_from: staging}`,
      "compose.yaml": JSON.stringify({
        services: { db: { image: "postgres:test", volumes: [`data:${PGDATA}`] } },
        volumes: { data: {} },
      }),
    });
    project.node = undefined;
    await project.ok("context", "create", "lab", "--docker", `host=unix://${lab.socket("node1")}`);
    assert.match(await project.ok("up", "--preview=a"), /with its WAL/);
    const rows = () =>
      shop.creel("exec", "shop-preview-a_db", "psql", "-Ushop", "-XAtc", "table rows", "postgres");
    assert.equal((await until("the copy answers", rows, WAIT_MS, 1_000)).trim(), "1");
    await until(
      "the state's backup",
      async () => /cluster state.*succeeded/.test(await shop.creel("operation", "ls")),
      WAIT_MS,
      2_000,
    );
  });
});

describe("a cluster whose manager is upgraded, and whose workers have the previous release", function () {
  this.timeout(1_800_000);
  const fixture = useLab({ nodes: 3, managers: 1, installation: useRelease(PREVIOUS_RELEASE) });

  it("restores a lost database with two volumes to its last row", async () => {
    const { lab } = fixture;
    const shop = new Shop(lab);
    takeOffline(lab);
    await install(lab, "node1", root, "creeld");
    await Promise.all([loadEverywhere(lab, [await officialImage()]), new FolderRepository(lab).init()]);
    await shop.up({
      volumes: [`data:${PGDATA}`, "backups:/backups"],
      labels: METHODS.synchronous,
      deploy: { placement: { constraints: ["node.hostname != node1"] } },
    });
    const { Node } = await shop.streams();
    await shop.creel("backup", "run", "shop_backups");
    for (let i = 0; i < 5; i++) await shop.commit();
    await lab.kill(Node);
    await shop.creel("backup", "restore", "--lost");
    assert.deepEqual(await shop.rows(), [1, 2, 3, 4, 5]);
  });
});
