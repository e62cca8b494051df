import assert from "node:assert/strict";
import { rmSync, writeFileSync } from "node:fs";
import type { Group } from "./suite.ts";
import { docker, inspect, ok, removeContainers, run } from "./tools.ts";

const LABEL = ["cat", "/proc/self/attr/current"];
const OWN = "/var/tmp/own.profile";
const labelWith = (...options: string[]) => docker("run", "--rm", ...options, "busybox", ...LABEL);

/** AppArmor checks. Only the long run's machine has its programs. */
export const apparmorChecks: Group = {
  name: "with AppArmor",
  afterEach: removeContainers,
  items: [
    {
      name: "containers and their execs have the default profile, which forbids mounts",
      async check() {
        assert.match(await docker("info", "--format", "{{.SecurityOptions}}"), /name=apparmor/);
        const admin = ["--cap-add", "SYS_ADMIN"];
        await docker("run", "-d", "--name", "confined", ...admin, "busybox", "sleep", "1000");
        assert.equal(await inspect("confined", ".AppArmorProfile"), "creel-default");
        assert.equal(
          await docker("exec", "confined", "cat", "/proc/1/attr/current"),
          "creel-default (enforce)",
        );
        assert.equal(await docker("exec", "confined", ...LABEL), "creel-default (enforce)");
        await docker("exec", "confined", "sh", "-c", "sleep 100 & kill $!");
        const mount = ["mount", "-t", "tmpfs", "none", "/tmp"];
        assert.notEqual((await run("docker", "exec", "confined", ...mount)).code, 0);
        await docker("run", "--rm", ...admin, "--security-opt", "apparmor=unconfined", "busybox", ...mount);
        assert.equal(await labelWith("--privileged"), "unconfined");
      },
    },
    {
      name: "--security-opt apparmor= applies a loaded profile, and refuses another",
      async check() {
        const own = ["--security-opt", "apparmor=own"];
        assert.match(
          (await run("docker", "run", "--rm", ...own, "busybox", "true")).stderr,
          /own is not loaded/,
        );
        writeFileSync(
          OWN,
          "profile own flags=(attach_disconnected) {\n file,\n signal,\n deny /tmp/** w,\n}\n",
        );
        await ok("apparmor_parser", "--replace", "--skip-cache", OWN);
        try {
          assert.equal(await labelWith(...own), "own (enforce)");
          assert.match(
            (await run("docker", "run", "--rm", ...own, "busybox", "touch", "/tmp/f")).stderr,
            /denied/,
          );
        } finally {
          await ok("apparmor_parser", "--remove", OWN);
          rmSync(OWN);
        }
      },
    },
    {
      name: "the default profile is loaded again after it was unloaded",
      async check() {
        writeFileSync("/sys/kernel/security/apparmor/.remove", "creel-default");
        assert.equal(await labelWith(), "creel-default (enforce)");
      },
    },
  ],
};
