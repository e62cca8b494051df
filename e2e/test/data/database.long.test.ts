import assert from "node:assert/strict";
import { existsSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "../../../tools/src/root.ts";
import { creel, docker } from "../../src/clients/cli.ts";
import { commandsOf } from "../../src/clients/manual.ts";
import {
  assertDatabase,
  BALANCED,
  DUMPS,
  FolderRepository,
  forgetRowsAfter,
  operationsEnded,
  query,
  removeReplaced,
  startPgbench,
} from "../../src/database/backups.ts";
import { Ledger } from "../../src/database/ledger.ts";
import { joinCluster } from "../../src/lab/cluster-setup.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { requireStatus, until } from "../../src/wait.ts";

const SLOW = { timeout: 400_000 };

describe("PostgreSQL under pgbench is backed up and restored", function () {
  this.timeout(900_000);
  const fixture = useLab({ nodes: 2, managers: 1 });
  let ledger: Ledger;
  let repository: FolderRepository;
  const ok = async (...args: string[]) => {
    const { code, stdout, stderr } = await creel(fixture.lab).run(args, SLOW);
    requireStatus(code, 0, stdout + stderr);
    return stdout;
  };

  before(async () => {
    ledger = await Ledger.start(fixture.lab);
    await ledger.verify();
    await startPgbench(fixture.lab);
    repository = new FolderRepository(fixture.lab);
    await repository.init();
  });
  afterEach(async () => {
    await operationsEnded(fixture.lab);
    await removeReplaced(fixture.lab);
    await ledger.verify();
    assert.equal(await query(fixture.lab, BALANCED), "t");
  });
  after(() => ledger?.client.stop());

  it("its backup opens with plain restic, and a restore keeps what it replaces", async () => {
    const { lab } = fixture;
    const { home } = ledger;
    const rows = [...ledger.client.committed];
    assert.match(await ok("backup", "run", "ledger_data"), /backed up as \w{8}, with a pause/);
    assert.match(
      await ok("volume", "ls", "--cluster"),
      new RegExp(`ledger_data +${home} +[\\d.]+MB +ledger_db +.* ago \\(pause\\)`),
    );
    const plain = join(lab.dir, "plain");
    repository.restic("restore", "latest", "--tag", "volume=ledger_data", "--target", plain);
    await assertDatabase(lab, home, join(plain, "_data"), rows);
    rmSync(plain, { recursive: true });

    await query(lab, "insert into rows values (-1)");
    const later = [...ledger.client.committed];
    const [, kept] =
      /the previous data is in volume (\S+)/.exec(await ok("backup", "restore", "ledger_data")) ?? [];
    forgetRowsAfter(ledger, rows.length);
    assert.equal(await query(lab, "select count(*) from rows where id = -1"), "0");
    await assertDatabase(lab, home, kept!, later);
  });

  for (const [name, { dump, restore }] of Object.entries(DUMPS))
    it(`a dump by ${name} restores, on trial and in earnest`, async () => {
      const update = (...args: string[]) =>
        ok("service", "update", "-q", "--timeout", "5m", ...args, "ledger_db");
      await update(
        "--label-add",
        `creel.backup.dump=${dump}`,
        "--label-add",
        `creel.backup.restore=${restore}`,
      );
      try {
        const count = ledger.client.committed.length;
        assert.match(await ok("backup", "run", "ledger_data"), /by its dump command/);
        assert.match(await ok("backup", "verify", "ledger_data"), /restores/);
        await ok("backup", "restore", "ledger_data");
        forgetRowsAfter(ledger, count);
      } finally {
        await update("--label-rm", "creel.backup.dump", "--label-rm", "creel.backup.restore");
      }
    });

  it("all machines are lost: the manual's page brings back services, secrets, images and data", async () => {
    const { lab } = fixture;
    const count = ledger.client.committed.length;
    assert.match(
      await ok("backup", "run"),
      /^ledger_data: backed up.*\ncluster state: backed up.*\nold backups: /,
    );
    // what a worker can read of it
    const state = join(lab.dir, "state");
    repository.restic(
      "restore",
      "latest",
      "--tag",
      "state",
      "--target",
      state,
      "--include",
      "/cluster.backup",
    );
    for (const { name } of lab.nodes) await lab.kill(name);
    forgetRowsAfter(ledger, count);
    for (const { name } of lab.nodes) {
      rmSync(join(lab.dir, name, "data"), { recursive: true });
      await lab.restart(name);
    }
    takeOffline(lab);
    writeFileSync(join(lab.dir, "credentials"), "");
    const { stderr: refusal } = await creel(lab).fails("cluster", "restore", join(state, "cluster.backup"));
    assert.match(refusal, /encrypted with the password of its repository/);
    const blocks = commandsOf("data/disaster-recovery.md").map(({ commands }) => commands);
    assert.equal(blocks.length, 3);
    for (const block of blocks) {
      const script = block.replace("s3:s3.example.com/backups", repository.path);
      const env = [
        `PATH=${join(root, "bin")}:${process.env.PATH}`,
        `DOCKER_HOST=unix://${lab.socket("node1")}`,
        `HOME=${lab.dir}`,
      ];
      const { code, stdout, stderr } = lab.exec("node1", ["env", "-C", lab.dir, ...env, "sh", "-ec", script]);
      assert.equal(code, 0, `${script}${stdout}${stderr}`);
      if (!script.includes("join-token")) continue;
      await joinCluster(lab, "node2", "worker");
      await until(
        "the database waits",
        async () => /creel backup restore ledger_data/.test(await ok("why", "service", "ledger_db")),
        120_000,
        500,
      );
      for (const { name } of lab.nodes)
        assert.ok(!existsSync(ledger.dataOn(name)), "it has started with an empty volume");
    }
    await ledger.verify();
    const token = () => creel(lab).ok("exec", "ledger_app.1", "cat", "/run/secrets/token");
    assert.equal(await until("the application runs", token, 120_000, 500), "first");
    const list = () => docker(lab).ok("node", "ls", "--format", "{{.ID}} {{.Status}}");
    const down = await until(
      "the old worker is down",
      async () => /^\w+(?= Down)/m.exec(await list())?.[0],
      120_000,
      500,
    );
    await ok("node", "rm", down);
  });
});
