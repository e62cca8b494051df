import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import {
  copyFileSync,
  existsSync,
  readdirSync,
  readFileSync,
  renameSync,
  statSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { creel, docker } from "../../src/clients/cli.ts";
import { FolderRepository, operationsEnded, volumesOnDisk } from "../../src/database/backups.ts";
import { killProgram } from "../../src/faults/faults.ts";
import { busyboxImage, loadEverywhere } from "../../src/images/images.ts";
import { removeServices } from "../../src/lab/cleanup.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { CREATE_FILES } from "../../src/trees/sample-files.ts";
import { treeOf } from "../../src/trees/tree.ts";
import { requireStatus, until } from "../../src/wait.ts";

describe("jobs by schedule, and moves and backups of volumes", () => {
  const fixture = useLab({ nodes: 2, managers: 1 });
  let repository: FolderRepository;
  const run = (...args: string[]) => creel(fixture.lab).run(args, { timeout: 400_000 });
  const ok = async (...args: string[]) => {
    const { code, stdout, stderr } = await run(...args);
    requireStatus(code, 0, stdout + stderr);
    return stdout.trimEnd();
  };
  const fails = async (expected: RegExp, ...args: string[]) => {
    const { code, stdout, stderr } = await run(...args);
    assert.equal(code, 1, stdout + stderr);
    assert.match(stderr, expected);
  };
  const dataOf = (node: string, volume: string) =>
    join(fixture.lab.dir, node, "data/volumes", volume, "_data");
  const stopping = "trap 'exit 0' TERM; while :; do sleep 1 & wait; done";

  /** Starts a service whose volumes are made on node1, with a file `file` each. */
  async function service(
    name: string,
    volumes: string[],
    options: string[] = [],
    script = stopping,
  ): Promise<void> {
    for (const volume of volumes) {
      await fixture.lab.rest("node1").post("/volumes/create", { Name: volume });
      writeFileSync(join(dataOf("node1", volume), "file"), `of ${volume}\n`);
    }
    const mounts = volumes.flatMap((volume, i) => [
      "--mount",
      `type=volume,source=${volume},target=/data${i || ""}`,
    ]);
    const known = async () =>
      (await ok("volume", "ls", "--cluster", "-q")).split("\n").includes(volumes.at(-1)!);
    await until("the managers know the volumes", known, 60_000, 500);
    await ok("service", "create", "-q", "--name", name, ...mounts, ...options, "busybox", "sh", "-c", script);
  }

  before(async () => {
    takeOffline(fixture.lab);
    await loadEverywhere(fixture.lab, [await busyboxImage()]);
    repository = new FolderRepository(fixture.lab);
    await fails(/run creel backup init/, "backup", "run");
    await repository.init();
  });
  afterEach(async () => {
    await removeServices(fixture.lab);
    await operationsEnded(fixture.lab);
  });

  it("a job runs at the times of its schedule and on command, not when it is deployed", async () => {
    const job = (name: string, schedule: string) => [
      "service",
      "create",
      "--name",
      name,
      "--mode",
      "replicated-job",
      "--label",
      `creel.schedule=${schedule}`,
      "busybox",
    ];
    await fails(
      /creel.schedule="0 0 30 2 \*": this schedule never matches a date/,
      ...job("never", "0 0 30 2 *"),
      "true",
    );
    assert.match(
      await ok(...job("leap", "0 0 29 2 *"), "sh", "-c", "echo out; echo err >&2; exit 3"),
      /is scheduled/,
    );
    const file = join(fixture.lab.dir, "compose.yaml");
    const tick = { image: "busybox", command: "echo tick", labels: { "creel.schedule": "*/2 * * * * *" } };
    writeFileSync(file, JSON.stringify({ name: "often", services: { tick } }));
    await ok("up", "-f", file);
    const history = async () =>
      (await ok("job", "history", "often_tick")).match(/^\d+(?= .* succeeded)/gm) ?? [];
    await until("two runs", () => history().then((runs) => runs.length >= 2 && runs), 120_000, 1_000);
    await ok("service", "update", "--label-add", "creel.schedule=0 0 29 2 *", "often_tick");
    const [last] = await history();
    assert.equal(await ok("job", "logs", "--run", last!, "often_tick"), "tick");
    assert.match(await ok("job", "ls"), /leap +0 0 29 2 \* +never +- +\d{4}-02-29T00:00:00Z/);

    const { code, stdout, stderr } = await run("job", "run", "leap");
    assert.deepEqual([code, stdout], [1, "out\n"]);
    assert.match(stderr, /^err\njob leap failed: its task failed on node\d: exit 3\n$/);
    assert.match(await ok("why", "service", "leap"), /its last run failed: .*exit 3/);

    await ok("job", "pause", "leap");
    assert.match(await ok("job", "ls"), /leap .* paused/);
    assert.match(await ok("job", "resume", "leap"), /runs next at \d{4}-02-29/);
    await ok(...job("unscheduled", "0 0 29 2 *"), "true");
    await ok("service", "update", "--label-rm", "creel.schedule", "unscheduled");
    assert.equal(await ok("service", "ps", "-q", "unscheduled"), "");
  });

  it("a move keeps files of all kinds, takes the service's other volume along, and misses no late change", async () => {
    const { lab } = fixture;
    // on stop: a change that keeps the size and modification time, and a hard link that becomes a separate file
    const late =
      "cd /data; touch -r file /tmp/t; echo OF files > file; touch -r /tmp/t file; rm hard; echo new > hard; cp -a /data/text /data1; exit 0";
    await service("keeper", ["files", "more"], [], `trap '${late}' TERM; while :; do sleep 1 & wait; done`);
    await docker(lab).ok(
      "run",
      "--rm",
      "--privileged",
      "-v",
      "files:/made",
      "busybox",
      "sh",
      "-c",
      CREATE_FILES.replace(/&& echo name > 'new\nline'|&& echo name > 'ünïcode'/g, ""),
    );
    execFileSync("setfattr", ["-n", "user.note", "-v", "kept", join(dataOf("node1", "files"), "noted")]);
    utimesSync(join(dataOf("node1", "files"), "file"), 1e9, 1e9);
    // keeps the source, for the comparison
    await docker(lab).ok("create", "--name", "old", "-v", "files:/data", "busybox", "true");

    const answers = await Promise.all([
      run("volume", "move", "-d", "files", "node2"),
      run("volume", "move", "-d", "more", "node2"),
    ]);
    const [first, second] = answers.sort((a, b) => a.code - b.code);
    assert.match(second!.stderr, /are being moved to node2|is on node2 already/);
    assert.match(
      await ok("operation", "wait", first!.stdout.trim()),
      /moved from node1 to node2; node1 keeps its old copy \(container old has/,
    );
    assert.equal(readFileSync(join(dataOf("node2", "files"), "file"), "utf8"), "OF files\n");
    assert.deepEqual(treeOf(dataOf("node2", "files")), treeOf(dataOf("node1", "files")));
    assert.equal(readFileSync(join(dataOf("node2", "more"), "text"), "utf8"), "text\n");
    assert.match(
      await ok("service", "ps", "--no-trunc", "-f", "desired-state=running", "keeper"),
      /node2 +Running +Running/,
    );

    await fails(/has the data of service keeper/, "volume", "rm", "--node", "node2", "files");
    await ok("node", "update", "--availability", "pause", "node1");
    await fails(/node1 is drained or paused/, "volume", "move", "files", "node1");
    await ok("node", "update", "--availability", "active", "node1");
    assert.match(
      (await run("node", "drain", "node2")).stderr,
      /WARNING: keeper cannot run while node2 is drained/,
    );
    await ok("node", "update", "--availability", "active", "node2");
  });

  it("a dump counts only if its command succeeds, and is restored by the service's command", async () => {
    const labels = [
      "creel.backup.dump=cat /data/file; ! ls /data/fail",
      "creel.backup.restore=cat > /data/read",
    ];
    await fails(/a dump needs both labels/, "service", "create", "--label", labels[0]!, "busybox");
    await service(
      "dumper",
      ["dumped"],
      labels.flatMap((label) => ["--label", label]),
    );
    assert.match(await ok("backup", "run", "dumped"), /by its dump command/);
    writeFileSync(join(dataOf("node1", "dumped"), "fail"), "");
    await fails(/dumped: backup failed: the dump command exited with code 1/, "backup", "run", "dumped");
    assert.match(
      await ok("why", "service", "dumper"),
      /the last backup of volume dumped failed: the dump command/,
    );
    assert.equal((await run("backup", "status")).code, 1);
    assert.match(await ok("backup", "ls", "dumped"), /^SNAPSHOT.*\n\w{8} +dumped +\S+ +node1 +dump +\d+B$/);
    await ok("backup", "restore", "dumped", "--to", "again", "--node", "node2");
    assert.deepEqual(readdirSync(dataOf("node2", "again")), ["read"]);
    assert.equal(readFileSync(join(dataOf("node2", "again"), "read"), "utf8"), "of dumped\n");
  });

  it("a prune frees the backups beyond the retention of each volume, and those that it keeps restore", async () => {
    const BYTES = 1 << 20;
    const keep = (last: number, daily: number, weekly: number, monthly: number) =>
      ok(
        "backup",
        "update",
        ...Object.entries({ last, daily, weekly, monthly }).map(([name, count]) => `--keep-${name}=${count}`),
      );
    const backUp = async (volume: string) => {
      const [, id = ""] = /backed up as (\w+)/.exec(await ok("backup", "run", volume)) ?? assert.fail(volume);
      return { id, tree: treeOf(dataOf("node1", volume)) };
    };
    const rewriteAndBackUp = () => {
      writeFileSync(join(dataOf("node1", "often"), "changing"), randomBytes(BYTES));
      return backUp("often");
    };
    const listed = async (volume: string) => (await ok("backup", "ls", "-q", volume)).split("\n").sort();

    await Promise.all([service("seldom", ["seldom"]), service("often", ["often"])]);
    const only = await backUp("seldom");
    // The unchanged `file` is stored once, with the backup that expires.
    await rewriteAndBackUp();
    const [older, newest] = [await rewriteAndBackUp(), await rewriteAndBackUp()];
    const before = repository.storedBytes();
    await keep(2, 0, 0, 0);
    await ok("backup", "prune").finally(() => keep(5, 7, 4, 6));

    assert.deepEqual(await listed("often"), [older.id, newest.id].sort());
    assert.deepEqual(await listed("seldom"), [only.id]);
    assert.ok(repository.storedBytes() < before - BYTES / 2, "the expired data is still in the repository");
    for (const [volume, { id, tree }] of [
      ["often", older],
      ["often", newest],
      ["seldom", only],
    ] as const) {
      await ok("backup", "restore", volume, "--snapshot", id, "--to", `from-${id}`, "--node", "node2");
      assert.deepEqual(treeOf(dataOf("node2", `from-${id}`)), tree);
    }
  });

  it("undo does not give a service an older copy that a restore has found on another node [long]", async () => {
    await service("roams", ["roams"]);
    await ok("backup", "run", "roams");
    await ok("backup", "restore", "roams", "--node", "node2");
    const said = await ok("backup", "restore", "roams", "--node", "node1");
    assert.match(said, /creel backup undo roams\.replaced-\S+ brings that back/);
    await fails(/the former data is on node2; .*undo roams\.replaced-/, "backup", "undo", "roams");
    await fails(/creel volume adopt roams node2/, "backup", "undo", "roams");
  });

  it("the backups of a global service's volumes name their nodes [long]", async () => {
    const each = ["--name", "each", "--mode", "global", "--mount", "source=each,target=/data"];
    await ok("service", "create", "-q", ...each, "busybox", "sh", "-c", `echo a > /data/file; ${stopping}`);
    const lines = (await ok("backup", "run", "each")).match(/^each on node\d: backed up/gm);
    assert.deepEqual(lines?.sort(), ["each on node1: backed up", "each on node2: backed up"]);
  });

  it("a wrong password, or a repository that is gone, is an error with its cause [long]", async () => {
    const wrong = join(fixture.lab.dir, "wrong");
    writeFileSync(wrong, "battery\n");
    await fails(
      /the password of the repository .* is wrong/,
      "backup",
      "init",
      repository.path,
      "--password-file",
      wrong,
    );
    await service("plain", ["plain"]);
    renameSync(repository.path, `${repository.path}.away`);
    try {
      await fails(/there is no repository at .*, according to node1/, "backup", "run", "plain");
    } finally {
      renameSync(`${repository.path}.away`, repository.path);
    }
  });

  it("a damaged backup fails its trial and its restore, which leaves the volume as it is [long]", async () => {
    await service("hurt", ["hurt"]);
    const packs = () =>
      readdirSync(join(repository.path, "data"), { recursive: true, encoding: "utf8" }).filter((name) =>
        name.includes("/"),
      );
    const before = packs();
    const [backup] = JSON.parse(await ok("backup", "run", "--format=json", "hurt"));
    assert.deepEqual([backup.Volumes, backup.State], [["hurt"], "succeeded"]);
    assert.match(await ok("backup", "verify", "hurt"), /backup \w{8} restores/);
    const added = packs()
      .filter((name) => !before.includes(name))
      .map((name) => join(repository.path, "data", name));
    const contents = added.map((path) => readFileSync(path));
    for (const path of added) writeFileSync(path, Buffer.alloc(statSync(path).size));
    try {
      await fails(/hurt: verify failed/, "backup", "verify", "hurt");
      const { code, stdout } = await run("backup", "verify", "--json", "hurt");
      assert.deepEqual([code, JSON.parse(stdout)[0].State], [1, "failed"]);
      assert.match(await ok("volume", "ls", "--cluster"), /hurt .* verification failed/);
      const task = await ok("service", "ps", "-q", "hurt");
      await fails(/hurt: restore failed: .*the data is unchanged/, "backup", "restore", "hurt");
      assert.equal(await ok("service", "ps", "-q", "hurt"), task);
      assert.equal(readFileSync(join(dataOf("node1", "hurt"), "file"), "utf8"), "of hurt\n");
    } finally {
      for (const [i, path] of added.entries()) writeFileSync(path, contents[i]!);
    }
  });

  it("backups come by their schedule, without excluded volumes, and only as many are kept as the retention says [long]", async () => {
    await service("nightly", ["nightly"]);
    await service("cache", ["cache"], ["--label", "creel.backup=false"]);
    const keep = ["--keep-last", "2", "--keep-daily", "0", "--keep-weekly", "0", "--keep-monthly", "0"];
    await ok(
      "backup",
      "update",
      "--schedule",
      "*/20 * * * * *",
      "--verify-schedule",
      "*/20 * * * * *",
      ...keep,
    );
    const done = async (what: RegExp) => ((await ok("operation", "ls")).match(what) ?? []).length;
    await until(
      "three backups and a trial",
      async () =>
        (await done(/backup +nightly .* succeeded/g)) >= 3 &&
        (await done(/verify +nightly .* succeeded/g)) >= 1,
      480_000,
      3_000,
    );
    await ok("backup", "update", "--schedule", "off", "--verify-schedule", "off");
    await operationsEnded(fixture.lab);
    // the last scheduled prune may have waited for a verification, and so have run before the last backup
    await ok("backup", "prune");
    assert.equal((await ok("backup", "ls", "-q", "nightly", "cache")).split("\n").length, 2);
    assert.deepEqual(
      JSON.parse(repository.restic("snapshots", "--json", "--tag", "creel-unfinished")) ?? [],
      [],
    );
    assert.match(await ok("volume", "ls", "--cluster"), /cache .* excluded/);
  });

  /** Makes the pauses on node1 last some seconds, as with very many files. */
  async function withLongPauses(work: () => Promise<void>): Promise<void> {
    const { lab } = fixture;
    const [real, slow] = [join(lab.dir, "find"), join(lab.dir, "slow-find")];
    copyFileSync("/usr/bin/find", real);
    const journal = join(lab.dir, "node1/data/backups/paused");
    writeFileSync(slow, `#!/bin/sh\n[ ! -e ${journal} ] || sleep 4\nexec ${real} "$@"\n`, { mode: 0o755 });
    assert.equal(lab.exec("node1", ["mount", "--bind", slow, "/usr/bin/find"]).code, 0);
    await work().finally(() => lab.exec("node1", ["umount", "-l", "/usr/bin/find"]));
  }

  const disturbances = {
    "a user resumes the task": (id: string) => fixture.lab.rest("node1").post(`/containers/${id}/unpause`),
    "creeld is killed": () => killProgram(fixture.lab, "node1", "creeld"),
  };
  for (const [i, [name, disturb]] of Object.entries(disturbances).entries())
    it(`${name} during the pause: that pass is no backup, and the task goes on [long]`, () =>
      withLongPauses(async () => {
        const { lab } = fixture;
        await service("still", [`still${i}`]);
        const operation = await ok("backup", "run", "-d", `still${i}`);
        const filters = encodeURIComponent('{"status":["paused"]}');
        const paused = async () =>
          (await lab.rest("node1").get<{ Id: string }[]>(`/containers/json?filters=${filters}`))[0];
        await disturb((await until("the pause", paused, 240_000, 10)).Id);
        const [, id] = /backed up as (\w+), with a pause/.exec(await ok("operation", "wait", operation))!;
        assert.equal(await ok("backup", "ls", "-q", `still${i}`), id);
        assert.equal(await paused(), undefined);
      }));

  it("a pause ends at its limit [long]", async () => {
    await service("slow", ["slow"]);
    await ok("backup", "update", "--max-pause", "1s");
    try {
      await withLongPauses(() =>
        fails(/took longer than the 1 s for which tasks may be paused/, "backup", "run", "slow"),
      );
      assert.equal(await ok("backup", "ls", "-q", "slow"), "");
    } finally {
      await ok("backup", "update", "--max-pause", "1m");
    }
  });

  it("a move whose task does not start keeps the source [long]", async () => {
    await service(
      "picky",
      ["picky"],
      ["--restart-delay", "100ms", "--env", "ON={{.Node.Hostname}}"],
      `[ $ON = node1 ] || exit 7; ${stopping}`,
    );
    await fails(
      /the data is on node2 now, but service picky fails: exit 7; node1 keeps the previous data/,
      "volume",
      "move",
      "picky",
      "node2",
    );
    assert.ok(existsSync(join(dataOf("node1", "picky"), "file")));
    await ok("service", "scale", "picky=0");
    await until("the old copy is adopted", () => ok("volume", "adopt", "picky", "node1"));
    await ok("service", "scale", "picky=1");
  });

  it("a volume that was removed under its service is not backed up empty, and why offers its backup [long]", async () => {
    await service("bereft", ["bereft"]);
    await ok("backup", "run", "bereft");
    await ok("service", "scale", "bereft=0");
    await until("the volume is removed", () => docker(fixture.lab).ok("volume", "rm", "bereft"));
    await docker(fixture.lab).ok("volume", "create", "bereft");
    await fails(/the data of volume bereft is missing on node1/, "backup", "run", "bereft");
    await ok("service", "scale", "-d", "bereft=1");
    await until(
      "why offers the backup",
      async () =>
        /restore its backup of .* UTC: creel backup restore bereft/.test(
          await ok("why", "service", "bereft"),
        ),
      60_000,
      500,
    );
    await ok("backup", "restore", "--lost");
    assert.equal(await ok("exec", "bereft", "cat", "/data/file"), "of bereft");
    assert.ok(!volumesOnDisk(fixture.lab, "node1").some((name) => name.startsWith("bereft.")));
  });
});
