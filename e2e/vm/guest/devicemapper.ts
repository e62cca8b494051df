import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readdirSync, rmSync, writeFileSync } from "node:fs";
import { assertSameTree, changeTree, createRandomTree, readTree } from "../../src/trees/trees.ts";
import type { Check, Group } from "./suite.ts";
import { CONFIG, docker, inspect, ok, restartEngine, until } from "./tools.ts";

/** Runs the Rust tests of the storage drivers, which the host compiles for it. */
export const storageSuiteCheck: Check = {
  name: "devicemapper passes the tests of all storage drivers",
  async check() {
    const env = { ...process.env, CREEL_TEST_LONG: "1", CREEL_TEST_DRIVERS: "devicemapper" };
    const { status, stdout, stderr } = spawnSync("/opt/creel/guest/storage-suite", ["drivers::"], {
      env,
      encoding: "utf8",
    });
    assert.equal(status, 0, stdout + stderr);
    assert.match(stdout, /test result: ok\. [1-9]\d passed/);
  },
};

/** Starts the container `thin`, and returns the path of its directory /t. */
async function startWithTree(image: string): Promise<string> {
  await docker("run", "-d", "--pull=never", "--name", "thin", image, "sleep", "9999");
  return `/proc/${await inspect("thin", ".State.Pid")}/root/t`;
}

/** The storage driver that needs a kernel with thin pools. */
export const deviceMapperChecks: Group = {
  name: "with devicemapper",
  async before() {
    writeFileSync(CONFIG, JSON.stringify({ "storage-driver": "devicemapper" }));
    await restartEngine();
  },
  afterEach: () => docker("rm", "-f", "thin"),
  async after() {
    rmSync(CONFIG);
    await restartEngine();
  },
  items: [
    {
      name: "devicemapper keeps a container's files across restarts, commits them, and frees its devices",
      async check() {
        const script = "echo run >> /own; rm -f /bin/ls; exec sleep 1000";
        await docker("run", "-d", "--name", "thin", "busybox", "sh", "-c", script);
        assert.match(
          await docker("exec", "thin", "cat", "/proc/mounts"),
          /^\/dev\/mapper\/creel-\S+ \/ ext4/m,
        );
        await restartEngine();
        await docker("restart", "-t0", "thin");
        assert.match(await docker("diff", "thin"), /^D \/bin\/ls$/m);
        await docker("commit", "thin", "committed");
        assert.equal(await docker("run", "--rm", "committed", "cat", "/own"), "run\nrun");
        await docker("rm", "-f", "thin");
        await docker("rmi", "committed");
        await until("no thin device is left", async () => {
          assert.doesNotMatch(await ok("dmsetup", "table"), / thin /);
          assert.deepEqual(readdirSync("/var/lib/creel/devicemapper/staging"), []);
          return true;
        });
      },
    },
    {
      name: "a random tree and its changes are the same after commit, save and load",
      async check() {
        let dir = await startWithTree("busybox");
        for (const write of [createRandomTree, (path: string) => changeTree(path, 1)]) {
          write(dir);
          const expected = readTree(dir);
          await docker("commit", "thin", "tree");
          await docker("save", "-o", "/tmp/tree.tar", "tree");
          await docker("rm", "-f", "thin");
          await docker("rmi", "tree");
          await docker("image", "prune", "-f");
          await docker("load", "-i", "/tmp/tree.tar");
          dir = await startWithTree("tree");
          assertSameTree(readTree(dir), expected);
        }
        await docker("rm", "-f", "thin");
        await docker("rmi", "tree");
        rmSync("/tmp/tree.tar");
      },
    },
  ],
};
