import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statfsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { creel, docker } from "../../src/cli.ts";
import { FolderRepository, operationsEnded } from "../../src/database/backups.ts";
import { type Fixture, useLab } from "../../src/fixture.ts";
import { busyboxImage, loadEverywhere } from "../../src/images.ts";
import { takeOffline } from "../../src/offline.ts";
import { newerPrograms, StorageServer } from "../../src/storage-servers.ts";
import { until } from "../../src/wait.ts";

const NEVER = ["--schedule", "off", "--verify-schedule", "off"];

/** Starts the service `keeper` with the volume `data` on node1; returns helpers for its lab. */
function withKeeper(fixture: Fixture) {
  const run = (...args: string[]) => creel(fixture.lab).run(args, { timeout: 600_000 });
  const ok = async (...args: string[]) => {
    const { code, stdout, stderr } = await run(...args);
    assert.deepEqual([code, stderr], [0, ""], stdout);
    return stdout;
  };
  const fails = async (expected: RegExp, ...args: string[]) => {
    const { code, stdout, stderr } = await run(...args);
    assert.equal(code, 1, stdout + stderr);
    assert.match(stderr, expected);
  };
  const file = (name: string) => join(fixture.lab.dir, "node1/data/volumes/data/_data", name);
  before(async () => {
    takeOffline(fixture.lab);
    await loadEverywhere(fixture.lab, [await busyboxImage()]);
    const options = ["--init", "--mount", "source=data,target=/data", "--constraint", "node.hostname==node1"];
    await ok("service", "create", "-q", "--name", "keeper", ...options, "busybox", "sleep", "9999");
    await ok("service", "update", "-q", "--constraint-rm", "node.hostname==node1", "keeper");
    writeFileSync(join(fixture.lab.dir, "password"), "correct horse");
  });
  afterEach(() => operationsEnded(fixture.lab));
  return {
    ok,
    fails,
    file,
    init: (...args: string[]) =>
      ok("backup", "init", ...args, "--password-file", join(fixture.lab.dir, "password"), ...NEVER),
    /** Backs all up, changes the volume, and restores it. */
    async roundTrip(method: RegExp): Promise<void> {
      const content = randomBytes(100_000);
      writeFileSync(file("file"), content);
      assert.match(await ok("backup", "run"), method);
      assert.match(
        await ok("backup", "verify"),
        /^data: .* restores; keeper runs .* on the copy\ncluster state: .* restores; the state opens.*\n$/,
      );
      rmSync(file("file"));
      await ok("backup", "restore", "data");
      assert.deepEqual(readFileSync(file("file")), content);
    },
  };
}

if (process.env.CREEL_TEST_LONG !== undefined) {
  describe("repositories of backups", function () {
    this.timeout(900_000);
    const fixture = useLab({ nodes: 2, managers: 1 });
    const { ok, fails, file, init, roundTrip } = withKeeper(fixture);
    let server: StorageServer | undefined;
    afterEach(() => server?.kill());

    it("S3: works, and a server that is away or refuses the credentials is an error in time", async () => {
      server = await StorageServer.s3(fixture.lab);
      const wrong = join(fixture.lab.dir, "wrong");
      writeFileSync(wrong, "AWS_ACCESS_KEY_ID=creel\nAWS_SECRET_ACCESS_KEY=other\n");
      await assert.rejects(
        init(server.initArguments[0]!, "--env-file", wrong),
        /signature|denied|Forbidden/i,
      );
      writeFileSync(wrong, "LD_PRELOAD=/x\n");
      await assert.rejects(init(server.initArguments[0]!, "--env-file", wrong), /LD_PRELOAD is not one of/);
      await init(...server.initArguments);
      await roundTrip(/with a pause/);
      await server.kill();
      await fails(
        /data: backup failed: .*(connection refused|has not worked for 45 s)/,
        "backup",
        "run",
        "data",
      );
    });

    it("SFTP: works with a key that only the cluster has", async () => {
      server = await StorageServer.sftp(fixture.lab);
      await init(...server.initArguments);
      await roundTrip(/with a pause/);
    });

    it("a repository that another restic has locked", async () => {
      const repository = new FolderRepository(fixture.lab);
      await repository.init();
      const options = ["--repo", repository.path, "--password-file", repository.passwordFile, "--no-cache"];
      const other = spawn("restic", [...options, "backup", "--stdin"], {
        stdio: ["pipe", "ignore", "ignore"],
      });
      try {
        await until("the lock", async () => readdirSync(join(repository.path, "locks")).length > 0);
        await fails(/old backups: prune failed: the repository .* is locked: by PID/, "backup", "prune");
      } finally {
        other.stdin.end("x");
        await once(other, "exit");
      }
      await ok("backup", "prune");
    });

    it("a repository that is full", async () => {
      const dir = join(fixture.lab.dir, "small");
      mkdirSync(dir);
      const mount = fixture.lab.exec("node1", ["mount", "-t", "tmpfs", "-o", "size=2m", "tmpfs", dir]);
      assert.equal(mount.code, 0, mount.stderr);
      await assert.rejects(
        init(dir),
        /WARNING: volumes on node2 cannot be backed up: there is no repository/,
      );
      writeFileSync(file("large"), randomBytes(4 << 20));
      await fails(/data: backup failed: .*no space left/, "backup", "run", "data");
      assert.equal(await ok("backup", "ls", "-q"), "");
    });

    it("a newer restic", async () => {
      const programs = [
        "mount",
        "--bind",
        join(newerPrograms(), "restic"),
        execFileSync("which", ["restic"]).toString().trim(),
      ];
      for (const { name } of fixture.lab.nodes) assert.equal(fixture.lab.exec(name, programs).code, 0);
      await init(join(fixture.lab.dir, "newer"));
      await roundTrip(/with a pause/);
    });
  });

  describe("volumes on a small btrfs", function () {
    this.timeout(900_000);
    const fixture = useLab({ nodes: 2, managers: 1, disk: { kind: "btrfs", megabytes: 1_000 } });
    const { ok, fails, file, init, roundTrip } = withKeeper(fixture);

    it("are backed up from a snapshot, which is removed", async () => {
      await init(join(fixture.lab.dir, "repository"));
      await roundTrip(/data: .* from a snapshot of its file system/);
      assert.ok(!existsSync(join(fixture.lab.dir, "node1/data/backups/snapshot")));
    });

    it("do not move to a node without room, and their tasks go on", async () => {
      const { bavail, bsize } = statfsSync(fixture.lab.dir);
      writeFileSync(file("large"), Buffer.alloc(Math.floor(0.6 * bavail * bsize), 1), { flush: true });
      const task = await docker(fixture.lab).ok("ps", "-q");
      await fails(
        /no room on node2: \d+ MB are needed, .*the data is where it was/,
        "volume",
        "move",
        "data",
        "node2",
      );
      assert.equal(await docker(fixture.lab).ok("ps", "-q"), task);
      assert.match(await ok("volume", "ls", "--cluster"), /^data +node1 /m);
    });
  });
}
