import assert from "node:assert/strict";
import { cpSync, mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "../../../tools/src/root.ts";
import { type Cli, creel } from "../../src/clients/cli.ts";
import { FolderRepository } from "../../src/database/backups.ts";
import { programsImage } from "../../src/database/programs.ts";
import { busyboxImage } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { SshHosts } from "../../src/lab/ssh-hosts.ts";
import { requireStatus, until } from "../../src/wait.ts";

describe("a stack that keeps data in every way is backed up under writes, and all machines are lost", function () {
  this.timeout(1_200_000);
  const fixture = useLab({ nodes: 2, managers: 1 });
  let repository: FolderRepository;
  let cli: Cli;
  const path = (name: string) => join(fixture.lab.dir, name);
  const run = (...args: string[]) => cli.run(args, { timeout: 900_000 });
  const ok = async (...args: string[]) => {
    const { code, stdout, stderr } = await run(...args);
    requireStatus(code, 0, `${args.join(" ")}: ${stdout}${stderr}`);
    return (stdout + stderr).trimEnd();
  };
  /** The content of a file, once the task runs and has written it. */
  const fileIn = (task: string, file: string) =>
    until(
      `${file} in ${task}`,
      async () => (await ok("exec", task, "cat", file)) || undefined,
      240_000,
      1_000,
    );
  const rows = async () =>
    Number(
      await ok(
        "exec",
        "shop_db",
        "psql",
        "-h",
        "127.0.0.1",
        "-U",
        "app",
        "-XAtc",
        "select count(*) from rows",
        "postgres",
      ),
    );

  before(async () => {
    const { lab } = fixture;
    cli = creel(lab);
    takeOffline(lab);
    // node1 gets the application's image only as a copy from node2, and no registry has it
    await lab.rest("node1").call("POST", "/images/load", await programsImage());
    await lab.rest("node2").call("POST", "/images/load", await busyboxImage("registry.invalid/app:1"));
    cpSync(join(root, "e2e/stacks/everything"), path("shop"), { recursive: true });
    for (const folder of ["shop/files", "bound"]) mkdirSync(path(folder));
    writeFileSync(path("shop/settings"), "only read");
    // only the stack's history has this image
    const old = await busyboxImage("registry.invalid/old:1", [
      { path: "version", content: Buffer.from("old") },
    ]);
    await lab.rest("node1").call("POST", "/images/load", old);
    for (const proxy of ["registry.invalid/old:1", ""]) {
      writeFileSync(path("shop/.env"), `BOUND=${path("bound")}\nPROXY=${proxy}\n`);
      await ok("up", "-f", path("shop/compose.yaml"));
    }
    await creel(lab, "node2").ok("rmi", "registry.invalid/app:1");
    // two replicas, each with its own data under one name
    const script = "[ -e /data/slot ] || echo $SLOT > /data/slot; exec sleep 9999";
    const replicas = [
      "--replicas",
      "2",
      "--replicas-max-per-node",
      "1",
      "--env",
      "SLOT={{.Task.Slot}}",
      "--init",
    ];
    await ok(
      "service",
      "create",
      "-q",
      "--name",
      "twins",
      ...replicas,
      "--mount",
      "source=twin,target=/data",
      "programs:1",
      "sh",
      "-c",
      script,
    );
    repository = new FolderRepository(lab);
    await repository.init();
  });

  it("what was listed as backed up comes back as of one moment, by one command", async () => {
    const { lab } = fixture;
    const committed = await until("a row", async () => (await rows()) || undefined, 120_000, 500);
    const written = Number(await fileIn("shop_app", "/anonymous/n"));
    for (const slot of ["1", "2"]) await fileIn(`twins.${slot}`, "/data/slot");
    const backup = await ok("backup", "run");
    assert.match(
      backup,
      /^shop_data, shop_wal: backed up as \w{8}, \w{8}, with a pause of its tasks; the pause took/m,
    );
    assert.doesNotMatch(backup, /WARNING|wait for the repository/);
    assert.match(await ok("backup", "verify", "shop_wal"), /restores; shop_db is healthy on the copy/);
    const status = await ok("backup", "status");
    for (const name of ["shop_data", "shop_wal", "shop_uploads", path("shop/files"), path("bound")])
      assert.match(
        status,
        new RegExp(`^${name} +shop_\\S+ +node\\d +[\\d.]+[kM]?B +.* ago \\(pause\\)`, "m"),
      );
    assert.deepEqual(
      [...status.matchAll(/^(\S+) .*not backed up: (.*)/gm)].map(([, name, reason]) => `${name}: ${reason}`),
      ["shop_cache: excluded by the label creel.backup=false", "/memory: it is in memory"],
    );

    for (const { name } of lab.nodes) await lab.kill(name);
    for (const folder of ["shop", "bound"]) rmSync(path(folder), { recursive: true });
    for (const { name } of lab.nodes) {
      rmSync(path(`${name}/data`), { recursive: true });
      await lab.restart(name);
    }
    takeOffline(lab);
    const hosts = new SshHosts(lab);
    for (const { name } of lab.nodes)
      hosts.sh(
        name,
        `mkdir -p /run/creel /run/systemd/system; ln -s ${lab.socket(name)} /run/creel/creel.sock
        ln -s ${root}/bin/creeld /usr/bin/creeld; ln -s ${root}/bin/creel /usr/bin/creel`,
      );
    cli = hosts.creel;
    const options = ["--repository", repository.path, "--password-file", repository.passwordFile];
    const recovery = await ok("cluster", "recover", "prod", "root@node1", "root@node2", ...options);
    assert.match(recovery, /Restored the cluster state from backup \w{8} of \S+, made on node1/);
    assert.match(recovery, /Restoring .*shop_data.* by this cluster before its recovery/);
    assert.match(recovery, /shop_cache was excluded from backups, and starts empty/);

    assert.ok((await until("the database answers", rows, 240_000, 1_000)) >= committed);
    const start = await fileIn("shop_app", "/tmp/start");
    const numbers = start.match(/\d+/g)?.map(Number) ?? [];
    assert.equal(numbers.length, 4, start);
    assert.deepEqual(
      numbers,
      numbers.toSorted((a, b) => b - a),
      start,
    );
    assert.ok(numbers[3]! >= written && numbers[0]! - numbers[3]! <= 1, `${start}, after ${written}`);
    for (const slot of ["1", "2"]) assert.equal(await fileIn(`twins.${slot}`, "/data/slot"), slot);
    assert.equal(await ok("exec", "shop_app", "cat", "/settings"), "only read");
    await ok("stack", "rollback", "shop");
    assert.equal(await ok("exec", "shop_proxy", "cat", "/version"), "old");
  });
});
