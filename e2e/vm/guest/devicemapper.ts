import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readdirSync, rmSync, writeFileSync } from "node:fs";
import type { Check } from "./suite.ts";
import { CONFIG, docker, ok, restartEngine, until } from "./tools.ts";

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

/** The storage driver that needs a kernel with thin pools. */
export const deviceMapperChecks: Check[] = [
  {
    name: "devicemapper keeps a container's files across restarts, commits them, and frees its devices",
    async check() {
      writeFileSync(CONFIG, JSON.stringify({ "storage-driver": "devicemapper" }));
      try {
        await restartEngine();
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
      } finally {
        await docker("rm", "-f", "thin");
        rmSync(CONFIG);
        await restartEngine();
      }
    },
  },
];
