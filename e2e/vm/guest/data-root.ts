import assert from "node:assert/strict";
import { mkdirSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { assertNotRunning, ensureImage, ensurePurged, install } from "./package.ts";
import type { Group } from "./suite.ts";
import { assertLine, CONFIG, docker, ok, property, run } from "./tools.ts";

const DATA_ROOT = "/var/lib/creel";
const EXPORT = "/srv/export";
const ON_EXT4 = "/srv/data-root";

async function mountDataRoot(...args: string[]): Promise<void> {
  mkdirSync(DATA_ROOT);
  await ok("mount", ...args, DATA_ROOT);
}

async function unmountDataRoot(): Promise<void> {
  try {
    await ensurePurged();
  } finally {
    await ok("umount", DATA_ROOT);
    rmSync(DATA_ROOT, { recursive: true });
  }
}

async function startNfsServer(): Promise<void> {
  mkdirSync(EXPORT);
  await ok("systemctl", "start", "proc-fs-nfsd.mount");
  await ok("exportfs", "-o", "rw,async,no_root_squash,no_subtree_check,fsid=0", `127.0.0.1:${EXPORT}`);
  // Version 4 needs no rpcbind. No file can be opened during the grace time.
  await ok(
    "systemd-run",
    "--collect",
    "--unit",
    "mountd",
    "rpc.mountd",
    "--foreground",
    "-N",
    "2",
    "-N",
    "3",
  );
  await ok("rpc.nfsd", "-N", "3", "--host", "127.0.0.1", "--grace-time", "10");
}

async function stopNfsServer(): Promise<void> {
  await ok("rpc.nfsd", "0");
  await ok("systemctl", "stop", "mountd");
  await ok("exportfs", "-au");
  rmSync(EXPORT, { recursive: true });
}

async function assertContainerRuns(): Promise<void> {
  await ensureImage("busybox");
  assert.equal(await docker("run", "--rm", "busybox", "sh", "-c", "echo hello > /file; cat /file"), "hello");
}

const nfs: Group = {
  name: "with /var/lib/creel on NFS",
  before: startNfsServer,
  beforeEach: () => mountDataRoot("-t", "nfs4", "127.0.0.1:/"),
  async afterEach() {
    await unmountDataRoot();
    rmSync(ON_EXT4, { recursive: true, force: true });
  },
  after: stopNfsServer,
  items: [
    {
      name: "creeld refuses to start, the installation and creel doctor give advice, and the advice works",
      async check() {
        const advice =
          /overlay2 cannot be used on .*\(nfs\).*put the data root on ext4, xfs or btrfs, or use --storage-driver vfs/;
        assertLine(await install(), advice);
        assert.equal(await ok("dpkg", "--audit"), "");
        assert.match(await property("ActiveState"), /^(inactive|failed)$/);
        await assertNotRunning();
        assertLine((await run("creel", "doctor")).stdout, /overlay2 does not work on NFS.*--data-root/);

        for (const config of [{ "data-root": ON_EXT4 }, { "storage-driver": "vfs" }]) {
          writeFileSync(CONFIG, JSON.stringify(config));
          await ok("systemctl", "start", "creeld");
          await assertContainerRuns();
          await ok("systemctl", "stop", "creeld.socket", "creeld", "creel-containers");
        }
      },
    },
  ],
};

const tmpfs: Group = {
  name: "with /var/lib/creel on tmpfs",
  beforeEach: () => mountDataRoot("-t", "tmpfs", "tmpfs"),
  afterEach: unmountDataRoot,
  items: [
    {
      name: "containers run, docker info warns, and purging the package empties the mount point",
      async check() {
        await install();
        await assertContainerRuns();
        const { stderr } = await run("docker", "info");
        assertLine(stderr, /WARNING: \/var\/lib\/creel is on a tmpfs: .*--data-root on a disk/);
        await ok("dpkg", "--purge", "creel");
        assert.deepEqual(readdirSync(DATA_ROOT), []);
      },
    },
  ],
};

/** Installations with the data root on an unsuitable file system. e2e/test/start.long.test.ts covers overlayfs. */
export const dataRootChecks: Group[] = [nfs, tmpfs];
