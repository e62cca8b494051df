import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { mkdtempSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createLogger, seededRandom, systemClock } from "@creel/shared";
import { LineageStep } from "@creel/shared/gen/cluster/v1/lineage.ts";
import { Task } from "@creel/shared/gen/cluster/v1/objects.ts";
import { Mount } from "@creel/shared/gen/engine/v1/container.ts";
import { Volume } from "@creel/shared/gen/engine/v1/engine.ts";
import { headOf, relationTo } from "@creel/shared/lineage";
import { removeTreeSync } from "@creel/shared/remove-tree";
import { diskOf, Places } from "../src/mod.ts";
import type { TaskEnvironment } from "../src/tasks/environment.ts";
import { checkMountDisks, markMountedData } from "../src/tasks/places.ts";
import type { StepContext } from "../src/volumes/environment.ts";
import { doLineageStep, markIfUnknown, readLineage } from "../src/volumes/lineage.ts";

describe("the disk check of a volume or directory, on real disks", () => {
  let dir: string;
  let path: string;
  let places: Places;
  const volumes = new Map<string, Volume>();
  const sh = (script: string) => execFileSync("sh", ["-ec", script], { cwd: dir, stdio: "pipe" });
  const restart = async () => {
    places = new Places({
      dataRoot: join(dir, "root"),
      rootDisk: await diskOf(dir),
      findVolume: async (name) => volumes.get(name),
      clock: systemClock,
      logger: createLogger("error"),
    });
  };
  const reported = async () => {
    await places.poll();
    return places.describe().places?.places.find(({ name }) => name === path);
  };
  beforeEach(async () => {
    dir = mkdtempSync(join(tmpdir(), "creel-places-"));
    path = join(dir, "my disk/db");
    sh(
      "mkdir root 'my disk' other; mkfs.ext4 -q -N 64 a 8M; mkfs.ext4 -q b 8M; mount -o loop a my*; mkdir 'my disk/db'",
    );
    await restart();
    await places.require(path, "write", { serviceId: "db", hasStandby: true });
  });
  afterEach(() => {
    for (const name of ["root/volumes/v/_data", "my disk", "other"]) spawnSync("umount", [join(dir, name)]);
    removeTreeSync(dir);
  });

  it("rejects a missing disk after a restart, and accepts its snapshot under another device number", async () => {
    sh("umount my*; cp a snapshot; mount -o loop b other");
    await restart();
    assert.equal((await reported())?.condition, "missing");
    for (const access of ["read", "write", "restore"] as const)
      await assert.rejects(places.require(path, access), /is not mounted/);
    sh("mount -o loop snapshot my*");
    assert.equal((await reported())?.condition, "ok");
    await places.require(path, "write");
  });

  it("holds a task back if the check itself fails, but not for an invalid path", async () => {
    const problem = (source: string) =>
      checkMountDisks({ places } as unknown as TaskEnvironment, [
        Mount.fromPartial({ type: "bind", source }),
      ]);
    sh("ln -s loop loop");
    for (const name of ["loop", "x".repeat(300), "\0"])
      assert.equal(await problem(join(dir, name)), undefined);
    places.require = () =>
      Promise.reject(Object.assign(new Error("too many open files"), { code: "EMFILE" }));
    assert.match((await problem(path))!, /^cannot check the disk of .*: too many open files/);
  });

  it("allows only a restore on another disk, until that is accepted", async () => {
    sh("umount my*; mount -o loop b my*");
    await assert.rejects(places.require(path, "read"), /no longer on the disk/);
    await places.require(path, "restore");
    await places.accept(path);
    await restart();
    await places.require(path, "write");
  });

  it("makes a new path wait for a disk that is known to be missing, until the operator accepts its loss", async () => {
    sh("umount my*");
    await assert.rejects(places.require(`${path}-new`, "write"), /is not mounted/);
    await places.accept(path);
    await places.require(`${path}-later`, "write");
  });

  describe("with unreadable records", () => {
    beforeEach(() => writeFileSync(join(dir, "root/places.json"), "[[\0\0"));

    it("takes no empty directory for the data, also after another restart, until it is accepted", async () => {
      sh("umount my*; mkdir 'my disk/db'");
      for (const access of ["write", "read"] as const) {
        await restart();
        await places.require(join(dir, "root"), "write");
        for (const name of [path, `${path}-missing`])
          await assert.rejects(places.require(name, access), /backup restore .*volume adopt /);
        await places.require(dir, "write");
      }
      await places.accept(path);
      await places.require(path, "write");
    });

    it("records a directory with data again, and allows new volumes and restores", async () => {
      sh("touch 'my disk/db/file'");
      await restart();
      for (const name of [path, "new-volume"]) await places.require(name, "write");
      await places.require(join(dir, "other"), "restore");
      sh("umount my*");
      await assert.rejects(places.require(path, "write"), /is not mounted/);
    });

    it("allows empty directories once the damaged file is deleted", async () => {
      await restart();
      await assert.rejects(places.require(path, "write"), /places\.json\.damaged/);
      sh("rm root/places.json.damaged");
      await places.require(path, "write");
    });
  });

  it("remembers after a restore that a task started on an empty directory", async () => {
    await places.accept(path);
    assert.equal(places.wasStartedEmpty(path, 0), true);
  });

  it("detects a disk mounted over the data, and a symlink to a missing disk", async () => {
    sh("ln -s 'my disk/db' link");
    for (const name of ["link", "other"]) await places.require(join(dir, name), "write");
    sh("umount my*; mount -o loop b other");
    await assert.rejects(places.require(join(dir, "link"), "read"), /is not mounted/);
    await assert.rejects(places.require(join(dir, "other"), "read"), /no longer on the disk/);
  });

  for (const [kind, o] of Object.entries({ "a bound directory": "bind", NFS: "addr=nas" })) {
    const create = () => {
      volumes.set("v", Volume.fromPartial({ name: "v", driver: "local", options: { o, device: path } }));
      sh("mkdir -p root/volumes/v/_data");
    };

    it(`does not wait for the engine's own mount of a volume on ${kind}`, async () => {
      create();
      sh("mount --bind my*/db root/volumes/v/_data");
      await places.require("v", "write");
      sh("umount root/volumes/v/_data");
      await restart();
      await places.require("v", "write");
      sh("umount my*");
      if (o === "bind") await assert.rejects(places.require("v", "write"), /mount .*my disk/);
    });

    it(`drops a recorded disk of a volume on ${kind}`, async () => {
      create();
      const data = join(dir, "root/volumes/v/_data");
      const disk = { mountPoint: data, uuid: "", isShared: o !== "bind" };
      const record = { path: data, disk, wasWritable: true, writers: {} };
      writeFileSync(join(dir, "root/places.json"), JSON.stringify([["v", record]]));
      await restart();
      await places.poll();
      assert.equal(places.describe().places, undefined);
      await places.require("v", "write");
    });
  }

  it("tells the subvolumes of btrfs apart, also after a record without one", async function () {
    if (spawnSync("sh", ["-c", "mkfs.btrfs --version && grep btrfs /proc/filesystems"]).status !== 0)
      this.skip();
    const other = join(dir, "other");
    sh("truncate -s 120M c; mkfs.btrfs -q c; mount -o loop c other");
    sh("for name in a b; do btrfs subvolume create other/$name; done");
    sh("umount other; mount -o loop,subvol=a c other");
    const disk = { ...(await diskOf(other)), subvolume: undefined };
    const record = { path: other, disk, wasWritable: true, writers: {} };
    writeFileSync(join(dir, "root/places.json"), JSON.stringify([[other, record]]));
    await restart();
    await places.require(other, "write");
    sh("umount other; mount -o loop,subvol=b c other");
    await restart();
    await assert.rejects(places.require(other, "write"), /no longer on the disk/);
  });

  it("lets a read-only disk be read, and accepts one that never was writable", async () => {
    sh("mount -o remount,ro 'my disk'");
    await assert.rejects(places.require(path, "write"), /read-only/);
    await places.require(path, "read");
    await places.require(join(dir, "my disk"), "write");
  });

  for (const [inodes, fill] of [
    [false, "cat /dev/zero > full"],
    [true, "touch $(seq 99)"],
  ] as const)
    it(`reports a disk without ${inodes ? "inodes" : "space"} as full, and not as failed`, async () => {
      sh(`cd my*; ${fill} || true`);
      const { condition, full } = (await reported())!;
      assert.deepEqual([condition, full?.percent, full?.inodes], ["ok", 100, inodes]);
      await places.require(path, "write");
    });

  it("reports a full disk although the directory on it was deleted", async () => {
    sh("cd my*; rmdir db; cat /dev/zero > full || true");
    assert.equal((await reported())?.full?.percent, 100);
  });

  it("marks written data at its first mount: its snapshot is older, and rsync's import is unknown", async () => {
    const engineBinary = join(import.meta.dirname, "../../build/native/creel-engine");
    const context = {
      ...{ places, engineBinary, clock: systemClock, random: seededRandom(1) },
      ...{ logger: createLogger("silent"), signal: new AbortController().signal },
      markData: (each: string) => markIfUnknown(context, each),
    } as unknown as StepContext & TaskEnvironment;
    const other = join(dir, "other");
    const mounts = [
      { type: "bind", source: path },
      { type: "bind", source: other, readOnly: true },
    ];
    const mount = () => markMountedData(context, Task.fromPartial({ spec: { container: { mounts } } }));
    await mount();
    sh("cp -a my*/db snapshot");
    const step = LineageStep.fromPartial({ places: [{ name: path }], advance: true });
    const copy = headOf((await doLineageStep(context, step))[path] ?? assert.fail());
    const relation = async (of = path) => relationTo(await readLineage(context, of), copy);
    await mount();
    assert.deepEqual([await relation(), await relation(join(dir, "snapshot"))], ["descends", "older"]);
    assert.equal((await readLineage(context, other)).origin, 0);
    sh("touch other/file; rsync -aAX other/ my*/db/");
    assert.equal(await relation(), "unrelated");
    await mount();
    assert.equal(await relation(), "unrelated");
  });

  it("allows a directory to be deleted on its disk, and remembers that a task started on it empty", async () => {
    sh("rmdir my*/db");
    const since = Date.now();
    assert.equal(places.wasStartedEmpty(path, since), false);
    await places.require(path, "write", { serviceId: "db", hasStandby: true });
    assert.equal(places.wasStartedEmpty(path, since - 1), true);
  });
});
