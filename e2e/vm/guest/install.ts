import assert from "node:assert/strict";
import { existsSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { on } from "./cgroup.ts";
import { assertNotInstalled, INSTALL, INSTALL_LOG, install } from "./package.ts";
import type { Check } from "./suite.ts";
import { assertLine, docker, FILES, inspect, ok, property, run } from "./tools.ts";

const FILLER = "/var/tmp/filler";

/** Verifies that the machine has the kernel and cgroups that the other checks assume. */
export const machineCheck: Check = {
  name: "the machine has Linux 6.1 and only one cgroup version",
  brief: true,
  v1: true,
  async check() {
    const mounts = readFileSync("/proc/self/mounts", "utf8").split("\n");
    const kinds = mounts.map((line) => line.split(" ")[2]).filter((kind) => /^cgroup2?$/.test(kind ?? ""));
    assert.deepEqual([...new Set(kinds)], [on("cgroup2", "cgroup")]);
    assert.match(readFileSync("/proc/version", "utf8"), /^Linux version 6\.1\./);
    assert.equal(on("v2", "v1"), process.env.CREEL_VM_MACHINE);
  },
};

/** Installations that dpkg must refuse or roll back. */
export const failedInstallChecks: Check[] = [
  {
    name: "a package for another architecture is refused, and nothing is installed",
    async check() {
      const { code, stderr } = await run("dpkg", "-i", `${FILES}/creel-arm64.deb`);
      assert.equal(code, 1, stderr);
      assertLine(stderr, /package architecture \(arm64\) does not match system \(amd64\)/);
      await assertNotInstalled();
    },
  },
  {
    name: "an installation on a full disk names the cause, leaves nothing, and succeeds once there is space",
    async check() {
      try {
        // fallocate fails, but keeps the space that it has allocated. With 10 MB free, dpkg unpacks only some of
        // the files.
        await run("fallocate", "--length", "1T", FILLER);
        await ok("truncate", "--size", "-10M", FILLER);
        await ok("sync", FILLER);
        const { code, stderr } = await run("dpkg", ...INSTALL);
        assert.equal(code, 1, stderr);
        assertLine(stderr, /\/usr\/lib\/creel\/.*No space left on device/);
        await assertNotInstalled();
      } finally {
        rmSync(FILLER, { force: true });
      }
      await install();
      assert.equal(await docker("ps", "-q"), "");
    },
  },
];

/** The result of a successful installation. */
export const installedCheck: Check = {
  name: "the Debian package makes creeld a service, which docker finds without configuration",
  brief: true,
  v1: true,
  async check() {
    assert.match(readFileSync(INSTALL_LOG, "utf8"), /docker uses this node: \/var\/run\/docker\.sock/);
    const version = ["docker", "version", "--format", "{{.Server.APIVersion}}"];
    assert.equal(await ok("env", "-u", "DOCKER_HOST", ...version), "1.53");
    assert.equal(await property("ActiveState"), "active");
    assert.match(await ok("getent", "group", "creel"), /^creel:/);
  },
};

/** The removal of the package. */
export const removalCheck: Check = {
  name: "removing the package keeps the data, and purging it leaves nothing",
  async check() {
    await docker("run", "-d", "--name", "left", "--restart", "always", "busybox", "sleep", "100000");
    const pid = await inspect("left", ".State.Pid");
    await ok("dpkg", "--remove", "creel");
    assert.ok(!existsSync(`/proc/${pid}`), "the container has ended");
    assert.ok(!existsSync("/run/creel/engine.pid"), "creel-engine has ended");
    assert.ok(existsSync("/var/lib/creel/containers"));
    assert.deepEqual(
      readdirSync("/sys/class/net").filter((name) => name.startsWith("creel")),
      [],
    );
    await ok("dpkg", "--purge", "creel");
    for (const path of ["/var/lib/creel", "/var/lib/creel-node", "/usr/lib/creel", "/run/docker.sock"])
      assert.ok(!existsSync(path), path);
  },
};
