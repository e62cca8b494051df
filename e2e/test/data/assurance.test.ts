import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { creel } from "../../src/clients/cli.ts";
import { FolderRepository } from "../../src/database/backups.ts";
import { busyboxImage, loadEverywhere } from "../../src/images/images.ts";
import { removeServices } from "../../src/lab/cleanup.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { StorageServer } from "../../src/servers/storage-servers.ts";
import { Webhooks } from "../../src/servers/webhooks.ts";
import { requireStatus, until } from "../../src/wait.ts";

describe("backups that succeed can be relied on", function () {
  this.timeout(900_000);
  // node2 is a spare machine
  const fixture = useLab({ nodes: process.env.CREEL_TEST_LONG ? 2 : 1, join: false });
  let repository: FolderRepository;
  let count = 0;
  const on = (node: string) => {
    const ends = async (status: number, args: string[]) => {
      const { code, stdout, stderr } = await creel(fixture.lab, node).run(args, { timeout: 600_000 });
      requireStatus(code, status, `${args.join(" ")}: ${stdout}${stderr}`);
      return (stdout + stderr).trimEnd();
    };
    return { ok: (...args: string[]) => ends(0, args), fails: (...args: string[]) => ends(1, args) };
  };
  const { ok, fails } = on("node1");
  const path = (...names: string[]) => join(fixture.lab.dir, ...names);
  const fileOf = (volume: string, name = "file") => path("node1/data/volumes", volume, "_data", name);
  /** Runs a script on node1, in the lab's folder. */
  const sh = (script: string) => {
    const { code, stdout, stderr } = fixture.lab.exec("node1", ["sh", "-ec", `cd ${path()}; ${script}`]);
    assert.equal(code, 0, stderr);
    return stdout.trim();
  };
  /** Starts a service with a volume named after it, mounted at /data. */
  const service = async (
    name: string,
    options: string[] = [],
    script = "exec sleep 9999",
    image = "busybox",
  ) => {
    const mount = ["--mount", `source=${name},target=/data`];
    await ok(
      "service",
      "create",
      "-q",
      "--name",
      name,
      "--init",
      ...mount,
      ...options,
      image,
      "sh",
      "-c",
      script,
    );
    writeFileSync(fileOf(name), "first");
  };

  before(async () => {
    takeOffline(fixture.lab);
    await loadEverywhere(fixture.lab, [await busyboxImage()]);
    await ok("swarm", "init", "--advertise-addr", fixture.lab.node("node1").address);
  });
  beforeEach(async () => {
    repository = new FolderRepository(fixture.lab, path(`repository${++count}`));
    await repository.init();
  });
  afterEach(() => removeServices(fixture.lab));

  it("an image's VOLUME below a named volume, and a folder of no stack, are problems until somebody chooses", async () => {
    for (const folder of ["image", "folder"]) mkdirSync(path(folder));
    writeFileSync(path("image/Dockerfile"), "FROM busybox\nVOLUME /data/pg\n");
    await ok("build", "-q", "-t", "declaring", path("image"));
    const bind = ["--mount", `type=bind,source=${path("folder")},target=/folder`];
    await service("gaps", bind, "touch /data/pg/rows; exec sleep 9999", "declaring");
    await until("the task has written", () => ok("exec", "gaps", "ls", "/data/pg/rows"));
    const status = await fails("backup", "status");
    assert.match(
      status,
      /^\/data\/pg +gaps .* not backed up: the image has a VOLUME here, so these files are not in gaps/m,
    );
    assert.match(status, /^Problem: +\S+folder of gaps is not backed up: .*creel.backup=true/m);
    assert.match((await creel(fixture.lab).run(["status"])).stdout, /the backups have \d gaps?/);
    assert.match(
      await fails("backup", "run"),
      /^gaps: backed up.*WARNING: \S+folder of gaps is not backed up/ms,
    );
    const labels = ["--label-add", "creel.backup=true", "--label-add", "creel.backup.exclude=/data/pg"];
    await ok("service", "update", "-q", ...labels, "gaps");
    assert.match(await ok("backup", "status"), /^\/data\/pg .* excluded by the label creel.backup.exclude/m);
    await ok("backup", "run");
  });

  it("a restore takes a task's volume and folder together, and is undone [long]", async () => {
    mkdirSync(path("own"));
    await service("pair", [
      "--label",
      "creel.backup=true",
      "--mount",
      `type=bind,source=${path("own")},target=/own`,
    ]);
    const write = (text: string) =>
      ok("exec", "pair", "sh", "-c", `echo ${text} | busybox tee /data/file /own/file`);
    const read = () => ok("exec", "pair", "cat", "/data/file", "/own/file");
    await write("old");
    for (const directory of [fileOf("pair", ""), path("own")])
      await until("it is marked before its first backup", async () =>
        sh(`python3 -c 'import os; print(os.listxattr("${directory}"))'`).includes("trusted.creel.lineage"),
      );
    await ok("backup", "run", "pair");
    assert.match(await ok("backup", "ls", path("own")), /own +\S+ +node1 +pause +4B$/);
    await write("new");
    assert.match(
      await ok("backup", "restore", "pair"),
      /^Restoring pair and \S+own from backup \w{8} of \S+, made on node1 by this cluster/,
    );
    assert.equal(await read(), "old\nold");
    await ok("volume", "prune", "-af");
    await ok("backup", "undo", "pair");
    assert.equal(await read(), "new\nnew");
    assert.match(await ok("backup", "restore", "--only", `${path("own")}/`), /not restored: pair/);
    assert.equal(await read(), "new\nold");
  });

  it("an undo changes no volume if what another has had is gone [long]", async () => {
    await service("left", ["--mount", "source=right,target=/right"]);
    const write = (text: string) =>
      ok("exec", "left", "sh", "-c", `echo ${text} | busybox tee /data/file /right/file`);
    await write("old");
    await ok("backup", "run", "left");
    const [kept = ""] = /right\.replaced-[\d-]+/.exec(await ok("backup", "restore", "left")) ?? [];
    await write("new");
    await ok("volume", "rm", kept);
    assert.match(await fails("backup", "undo", "left"), /right\.replaced-\S+ was removed/);
    for (const volume of ["left", "right"]) assert.equal(readFileSync(fileOf(volume), "utf8"), "new\n");
  });

  it("what a repeated restore has replaced the first time can be brought back [long]", async () => {
    await service("twice");
    const write = (text: string) => ok("exec", "twice", "sh", "-c", `echo ${text} > /data/file`);
    const read = () => ok("exec", "twice", "cat", "/data/file");
    await write("old");
    await ok("backup", "run", "twice");
    await write("new");
    const [, first = ""] = /is in volume (\S+)/.exec(await ok("backup", "restore", "twice")) ?? [];
    await ok("backup", "restore", "twice");
    const undone = await ok("backup", "undo", "twice");
    assert.equal(await read(), "old");
    assert.ok(undone.includes(`creel backup undo ${first}`), undone);
    assert.ok(!(await ok("backup", "undo", first)).includes(`creel backup undo ${first}`));
    assert.equal(await read(), "new");
    assert.match(await fails("backup", "undo", first), /has been brought back already/);
    assert.equal(await read(), "new");
  });

  it("a folder that is a mount point is restored in it, and one with a mount point in it is left alone [long]", async () => {
    sh("mkdir -p real bound outer/inner; mount --bind real bound; mount -t tmpfs none outer/inner");
    const binds = ["bound", "outer"].flatMap((name) => [
      "--mount",
      `type=bind,source=${path(name)},target=/${name}`,
    ]);
    await service("mounted", ["--label", "creel.backup=true", ...binds]);
    const write = (text: string) => sh(`echo ${text} | tee bound/file bound/.creel-notes outer/inner/file`);
    write("old");
    await ok("backup", "run", "mounted");
    write("new");
    const task = await ok("ps", "-q");
    assert.match(
      await fails("backup", "restore", "mounted"),
      /outer cannot be replaced while \S+inner is a mount point/,
    );
    assert.equal(await ok("ps", "-q"), task);
    await ok("backup", "restore", path("outer"), "--to", path("beside"));
    await ok("backup", "restore", "--only", path("bound"));
    assert.equal(
      sh("cat real/file real/.creel-notes beside/inner/file outer/inner/file | xargs"),
      "old old old new",
    );
    await ok("backup", "run", "mounted");
    assert.doesNotMatch(
      repository.restic("ls", "latest", "--tag", `volume=${path("bound")}`),
      /creel-replaced/,
    );
    await ok("backup", "undo", path("bound"));
    assert.equal(sh("cat real/file"), "new");
  });

  it("a volume with a mount point is backed up with it, and not restored over it [long]", async () => {
    await service("nested");
    const inner = fileOf("nested", "inner");
    sh(`mkdir ${inner}; mount -t tmpfs none ${inner}; echo mounted > ${inner}/file`);
    await ok("backup", "run", "nested");
    const task = await ok("ps", "-q");
    assert.match(
      await fails("backup", "restore", "nested"),
      /nested cannot be replaced while \S+inner is a mount point/,
    );
    assert.equal(await ok("ps", "-q"), task);
    sh(`umount ${inner}`);
    await ok("backup", "restore", "nested");
    assert.equal(await ok("exec", "nested", "cat", "/data/inner/file"), "mounted");
  });

  it("a rehearsal runs no schedule and sends nothing, while production does [long]", async () => {
    const [spare, hooks] = [on("node2"), await Webhooks.start(fixture.lab)];
    try {
      const call = `wget -qO- ${hooks.url("/")}$NODE`;
      const job = [
        "--mode",
        "replicated-job",
        "--label",
        "creel.schedule=*/5 * * * * *",
        "--env",
        "NODE={{.Node.Hostname}}",
      ];
      await ok("service", "create", "-d", "--name", "tick", ...job, "busybox", "sh", "-c", call);
      await ok("alert", "add", "--name", "team", hooks.url("/alert"));
      await ok("backup", "run");
      repository.restic("restore", "latest", "--tag", "state", "--target", path("drill"));
      await spare.ok(
        "cluster",
        "restore",
        path("drill/cluster.backup"),
        "--password-file",
        repository.passwordFile,
        "--rehearse",
      );
      const runsOf = async () => (await spare.ok("job", "history", "tick")).match(/^\d+/gm);
      const [runs, calls] = [await runsOf(), hooks.accepted("/node1").length];
      // the same problem, first in the rehearsal and then in production
      const failing = [
        "--mode",
        "replicated-job",
        "--restart-condition",
        "none",
        "busybox",
        "sh",
        "-c",
        "exit 1",
      ];
      await spare.ok("service", "create", "-d", "--name", "practice", ...failing);
      const hasProblem = async () => /practice/.test(await spare.fails("status"));
      await until("the rehearsal has a problem", hasProblem, 300_000, 1_000);
      await ok("service", "create", "-d", "--name", "earnest", ...failing);
      await hooks.receives("/alert", /earnest/);
      await until(
        "production has run its job four times",
        async () => hooks.accepted("/node1").length >= calls + 4,
        300_000,
        1_000,
      );
      assert.deepEqual([hooks.accepted("/alert", /practice/), await runsOf()], [[], runs]);
      await ok("alert", "rm", "team");
    } finally {
      await creel(fixture.lab, "node2").run(["swarm", "leave", "--force"]);
      hooks.stop();
    }
  });

  it("a trial fails if the service does not start on the copy, and says so if it needs the network [long]", async () => {
    const check = ["--health-cmd", "test -e /tmp/up", "--health-interval", "1s", "--health-retries", "60"];
    await service("picky", check, "[ -e /data/bad ] && echo PANIC && exit 3; touch /tmp/up; exec sleep 9999");
    await service("needy", [], "[ -e /sys/class/net/eth0 ] || exit 4; exec sleep 9999");
    writeFileSync(fileOf("picky", "bad"), "");
    await ok("backup", "run", "picky", "needy");
    assert.match(
      await fails("backup", "verify", "picky"),
      /picky does not start on the restored copy .* exits with code 3: PANIC/,
    );
    assert.match(
      await ok("backup", "verify", "needy"),
      /only its files were compared, as needy does not become ready without a network/,
    );
  });

  it("the last backup from before a deletion or a restore of older data does not expire [long]", async () => {
    const backUp = async (text: string) => {
      writeFileSync(fileOf("again"), text);
      return /backed up as (\w+)/.exec(await ok("backup", "run", "again"))?.[1] ?? "";
    };
    const afterPrune = async () => {
      await ok("backup", "prune");
      return new Set((await ok("backup", "ls", "-q", "again")).split("\n"));
    };
    const recreate = async () => {
      await removeServices(fixture.lab);
      await until("the volume's removal", () => ok("volume", "rm", "again"));
      await service("again");
    };
    await ok("backup", "update", "--keep-last=1", "--keep-daily=0", "--keep-weekly=0", "--keep-monthly=0");
    await service("again");
    const deleted = await backUp("before the deletion");
    await recreate();
    const [older, newer] = [await backUp("older"), await backUp("newer")];
    await recreate();
    await ok("backup", "restore", "again", "--snapshot", older);
    const latest = await backUp("after the restore");
    assert.deepEqual(await afterPrune(), new Set([deleted, newer, latest]));

    // the data descends from the latest backup, so that one expires
    await ok("backup", "restore", "again");
    const next = await backUp("later");
    assert.deepEqual(await afterPrune(), new Set([deleted, newer, next]));
    await ok("backup", "restore", "again", "--snapshot", deleted);
    assert.equal(readFileSync(fileOf("again"), "utf8"), "before the deletion");
  });

  it("a volume that is suddenly nearly empty is a problem, and its large backup stays [long]", async () => {
    await service("shrunk");
    writeFileSync(fileOf("shrunk"), randomBytes(5 << 20));
    await ok(
      "backup",
      "update",
      "--keep-last",
      "1",
      "--keep-daily",
      "0",
      "--keep-weekly",
      "0",
      "--keep-monthly",
      "0",
    );
    await ok("backup", "run", "shrunk");
    rmSync(fileOf("shrunk"));
    assert.match(
      await ok("backup", "run", "shrunk"),
      /WARNING: volume shrunk is nearly empty: it had 5.2\d*MB/,
    );
    await ok("backup", "prune");
    assert.equal((await ok("backup", "ls", "-q", "shrunk")).split("\n").length, 2);
    const choices = await fails("backup", "restore", "shrunk");
    const [, empty = ""] = /--snapshot \w{8} has 5.2\d*MB .*--snapshot (\w{8}) has 0B/.exec(choices) ?? [];
    assert.match(await ok("backup", "restore", "shrunk", "--snapshot", empty), /is restored nearly empty/);
    await fails("backup", "status");
    await ok("backup", "run", "--accept", "shrunk");
    await ok("backup", "prune");
    assert.equal(
      JSON.parse(repository.restic("snapshots", "--json")).length,
      2,
      "the last one, and its confirmation",
    );
    await ok("backup", "status");
  });

  it("an image that no node has any more is a problem until it is back [long]", async () => {
    const image = await busyboxImage("registry.invalid/own:1", [
      { path: "own", content: Buffer.from("own") },
    ]);
    const load = () => fixture.lab.rest("node1").call("POST", "/images/load", image);
    await load();
    await ok("service", "create", "-d", "--name", "rare", "--replicas", "0", "registry.invalid/own:1");
    await ok("backup", "run");
    await ok("rmi", "--force", await ok("images", "-q", "registry.invalid/own:1"));
    await ok("backup", "run");
    assert.match(
      await fails("backup", "status"),
      /image registry.invalid\/own:1\S* is not in the last backup/,
    );
    await load();
    await ok("backup", "run");
    await ok("backup", "status");
  });

  it("a snapshot without its confirmation is no backup [long]", async () => {
    await service("unsure");
    await ok("backup", "run", "unsure");
    const good = await ok("backup", "ls", "-q", "unsure");
    const [{ tags }] = JSON.parse(repository.restic("snapshots", "--json", "--tag", "creel"));
    const rejected = (tags as string[]).join().replace(/moment=\w+/, "moment=rejected");
    repository.restic("backup", "--host", "unsure", "--tag", rejected, repository.passwordFile);
    assert.equal(await ok("backup", "ls", "-q", "unsure"), good);
  });

  it("files and a dump without sizes and a restore command are restored [long]", async () => {
    await service("elder", [
      "--label",
      "creel.backup.dump=true",
      "--label",
      "creel.backup.restore=cat > /data/file",
    ]);
    for (const [method, name] of [
      ["pause", "_data/file"],
      ["dump", "dump"],
    ] as const) {
      mkdirSync(path(method, "_data"), { recursive: true });
      writeFileSync(path(method, name), method);
      const tags = `creel,volume=elder,node=node1,method=${method},attempt=0,cluster=earlier`;
      const options = ["--repo", repository.path, "--password-file", repository.passwordFile, "--no-cache"];
      execFileSync("restic", [...options, "backup", "--host", "elder", "--tag", tags, name.split("/")[0]!], {
        cwd: path(method),
      });
      await ok("backup", "restore", "elder");
      assert.equal(readFileSync(fileOf("elder"), "utf8"), method);
    }
  });

  it("after a damaged pack, the next backup restores [long]", async () => {
    await service("hurt", ["--label", "creel.backup.verify=files"]);
    const content = randomBytes(300_000);
    writeFileSync(fileOf("hurt"), content);
    // by the second backup the file is old, so restic will reuse it from that snapshot without reading it
    for (let i = 0; i < 2; i++) await ok("backup", "run", "hurt");
    const files = readdirSync(join(repository.path, "data"), { recursive: true, encoding: "utf8" });
    const pack = files
      .map((name) => join(repository.path, "data", name))
      .find((each) => statSync(each).size > 300_000)!;
    writeFileSync(pack, readFileSync(pack).fill(0, 1_000, 2_000));
    await fails("backup", "verify", "hurt");
    assert.match(await ok("backup", "run", "hurt"), /backed up as \w{8}.*; backup \w{8} restores/);
    await ok("backup", "restore", "hurt", "--to", "healed");
    assert.deepEqual(readFileSync(fileOf("healed")), content);
  });

  it("a dump is restored by its own command, a hanging one holds up no backup, and a label schedules them [long]", async () => {
    const restore = (command: string) => `creel.backup.restore=${command}`;
    await service("dumper", [
      "--label",
      "creel.backup.dump=cat /data/file",
      "--label",
      restore("cat > /data/old"),
    ]);
    await ok("backup", "run", "dumper");
    await ok("service", "update", "-q", "--label-add", restore("sleep 9999"), "dumper");
    await ok("backup", "restore", "dumper", "--to", "again");
    assert.equal(readFileSync(fileOf("again", "old"), "utf8"), "first");
    await ok("backup", "run", "dumper");
    const hanging = await ok("backup", "verify", "-d", "dumper");
    await ok("service", "update", "-q", "--label-add", "creel.backup.schedule=*/30 * * * * *", "dumper");
    const three = async () =>
      (await ok("operation", "ls")).match(/backup +dumper .* succeeded/g)!.length >= 3;
    await until("a backup by the label", three, 300_000, 2_000);
    await ok("operation", "cancel", hanging);
    await ok("service", "update", "-q", "--label-rm", "creel.backup.schedule", "dumper");
  });

  it("a password that restic has changed fails the trial, until the cluster has it too [long]", async () => {
    await ok("backup", "run");
    for (const name of ["second", "third"]) writeFileSync(path(name), name);
    repository.restic("key", "passwd", "--new-password-file", path("second"));
    assert.match(await fails("backup", "verify"), /a recovery would fail: .*creel backup password/);
    await ok("backup", "password", "--password-file", path("second"));
    assert.match(
      await ok("backup", "password", "--password-file", path("third")),
      /old password no longer opens.*\n.*the cluster state can be decrypted with/,
    );
    writeFileSync(repository.passwordFile, "third");
    assert.equal(JSON.parse(repository.restic("key", "list", "--json")).length, 2);
    await ok("backup", "status");
  });

  it("a spare machine does not touch production's backups, and is noticed unless it rehearses [long]", async () => {
    const spare = on("node2");
    await service("prod");
    await ok(
      "backup",
      "update",
      "--keep-last",
      "1",
      "--keep-daily",
      "0",
      "--keep-weekly",
      "0",
      "--keep-monthly",
      "0",
    );
    await ok("backup", "run");
    repository.restic("restore", "latest", "--tag", "state", "--target", path("state"));
    const restore = [
      "cluster",
      "restore",
      path("state/cluster.backup"),
      "--password-file",
      repository.passwordFile,
    ];
    await spare.ok(...restore, "--rehearse");
    assert.match(await spare.fails("backup", "run"), /is a rehearsal, and only reads/);
    await spare.ok("backup", "restore", "--lost");
    assert.equal(await spare.ok("exec", "prod", "cat", "/data/file"), "first");
    await spare.ok("swarm", "leave", "--force");

    await spare.ok(...restore, "--force");
    await spare.ok("backup", "restore", "--lost");
    writeFileSync(fileOf("prod"), "second");
    await ok("backup", "run", "prod");
    assert.match(
      await spare.ok("backup", "run"),
      /WARNING: .* made on node1 by another cluster with this id/,
    );
    await ok("backup", "restore", "prod");
    assert.equal(readFileSync(fileOf("prod"), "utf8"), "second");
    await ok("backup", "prune");
    assert.match(await fails("backup", "status"), /made on node2 by another cluster with this id/);
    await spare.ok("swarm", "leave", "--force");
  });

  it("an append-only repository works, and its password may need a newer restic [long]", async () => {
    const server = await StorageServer.appendOnly(fixture.lab);
    try {
      const init = (location: string) => [
        "backup",
        "init",
        location,
        "--password-file",
        repository.passwordFile,
      ];
      const [location = ""] = server.initArguments;
      writeFileSync(path("rest"), "RESTIC_REST_USERNAME=creel\nRESTIC_REST_PASSWORD=secret\n");
      if (/^restic 0\.1[45]/.test(repository.restic("version")))
        assert.match(
          await fails(...init(location.replace("creel:secret@", "")), "--env-file", path("rest")),
          /need restic 0.16/,
        );
      await ok(
        ...init(location),
        "--keep-last",
        "1",
        "--keep-daily",
        "0",
        "--keep-weekly",
        "0",
        "--keep-monthly",
        "0",
      );
      await service("kept");
      await ok("backup", "run", "kept");
      assert.match(
        await ok("backup", "run"),
        /old backups: the repository does not allow deletes, so the retention is off/,
      );
      assert.match(await ok("backup", "prune"), /all are kept/);
      assert.match(await ok("backup", "status"), /Kept: +all/);
      assert.ok(!existsSync(path("node1/data/backups/paused")));
    } finally {
      await server.kill();
    }
  });
});
