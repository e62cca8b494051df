import assert from "node:assert/strict";
import { appendFileSync, existsSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { cgroupFile, cgroupOf, limits } from "./cgroup.ts";
import type { Group } from "./suite.ts";
import { CONFIG, docker, inspect, ok, removeContainers, restartEngine, run, until } from "./tools.ts";

/** Device nodes of two disks, with mode 666. */
const NODES = { refused: "/var/tmp/refused", given: "/var/tmp/given" };
const ID_FILES = ["/etc/subuid", "/etc/subgid"];
const ID_RANGE = "dockremap:100000:65536\n";

/** Turns userns-remap on or off, and restarts the daemons if that is a change. */
async function setRemap(enabled: boolean): Promise<void> {
  if (existsSync(CONFIG) === enabled) return;
  if (enabled) writeFileSync(CONFIG, JSON.stringify({ "userns-remap": "default" }));
  else rmSync(CONFIG);
  await restartEngine();
  const options = await docker("info", "--format", "{{.SecurityOptions}}");
  assert.equal(options.includes("name=userns"), enabled, options);
}

/** Containers in user namespaces. Each check gets a new container `mapped`. */
export const userChecks: Group = {
  name: "with userns-remap",
  async before() {
    for (const file of ID_FILES) appendFileSync(file, ID_RANGE);
    for (const [node, disk] of [
      [NODES.refused, "/dev/vda"],
      [NODES.given, "/dev/vdb"],
    ] as const) {
      const { rdev } = statSync(disk);
      await ok("mknod", "-m", "666", node, "b", String((rdev >> 8) & 0xfff), String(rdev & 0xff));
    }
  },
  async beforeEach() {
    await setRemap(true);
    const mounts = [
      "-v",
      `${NODES.refused}:/refused`,
      "--device",
      `${NODES.given}:/dev/given:r`,
      "-v",
      "kept:/data",
    ];
    const limits = ["--memory", "24m", "--memory-swap", "24m", "--pids-limit", "12", "--cpus", "0.5"];
    const script = "echo 1 > /data/f; chown 7:8 /data/f; echo 2 > /own; exec sleep 1000";
    await docker("run", "-d", "--name", "mapped", ...mounts, ...limits, "busybox", "sh", "-c", script);
  },
  afterEach: removeContainers,
  async after() {
    await setRemap(false);
    for (const node of Object.values(NODES)) rmSync(node, { force: true });
    for (const file of ID_FILES) writeFileSync(file, readFileSync(file, "utf8").replace(ID_RANGE, ""));
  },
  items: [
    {
      name: "root in the container is an unprivileged user on the host",
      async check() {
        assert.match(await docker("exec", "mapped", "cat", "/proc/self/uid_map"), /^\s+0\s+100000\s+65536$/);
        const status = readFileSync(`/proc/${await inspect("mapped", ".State.Pid")}/status`, "utf8");
        assert.match(status, /^Uid:\s+100000\s+100000\s+100000\s+100000$/m);
        assert.match(status, /^Gid:\s+100000\s+100000\s+100000\s+100000$/m);
      },
    },
    {
      name: "files have the same owners in the container and on disk",
      async check() {
        const owners = "stat -c %u:%g /bin/busybox /own /data/f /etc/hosts /dev/null";
        await until(
          "the files are written",
          async () => (await run("docker", "exec", "mapped", "test", "-e", "/own")).code === 0,
        );
        assert.equal(await docker("exec", "mapped", "sh", "-c", owners), "0:0\n0:0\n7:8\n0:0\n0:0");
        const { uid, gid } = statSync("/var/lib/creel/volumes/kept/_data/f");
        assert.deepEqual([uid, gid], [7, 8]);
      },
    },
    {
      name: "only added devices can be used, with their permissions",
      async check() {
        const line =
          "head -c 1 /dev/given | wc -c; echo > /dev/given; head -c 1 /refused; busybox mknod /tmp/disk b 254 0; echo > /dev/null && echo written";
        const { stdout, stderr } = await run("docker", "exec", "mapped", "sh", "-c", line);
        assert.equal(stdout, "1\nwritten", stderr);
        assert.match(stderr, /can't create \/dev\/given: Operation not permitted/);
        assert.match(stderr, /\/refused: (Operation not permitted|Permission denied)/);
        assert.match(stderr, /mknod: .*Operation not permitted/);
      },
    },
    {
      name: "limits are enforced, and the container cannot raise them",
      async check() {
        const { memory, swap, pids, cpu } = limits(await cgroupOf("mapped"));
        assert.deepEqual([memory, swap, pids, cpu], ["25165824", "0", "12", "50000 100000"]);
        const raise =
          "cat /proc/self/cgroup; cd /sys/fs/cgroup; cat pids.max; echo max > pids.max; mkdir below";
        const { stdout, stderr } = await run("docker", "exec", "mapped", "sh", "-c", raise);
        assert.equal(stdout, "0::/\n12");
        assert.match(stderr, /pids\.max: (Read-only file system|Permission denied)/);
        assert.match(stderr, /below.*: (Read-only file system|Permission denied)/);
        const fork = "for i in 1 2 3 4 5 6 7 8 9 10 11 12; do sleep 1 & done; wait";
        const many = await run("docker", "exec", "mapped", "sh", "-c", fork);
        assert.match(`${many.stdout}${many.stderr}`, /can't fork: Resource temporarily unavailable/);
        const fill = await run("docker", "exec", "mapped", "dd", "if=/dev/zero", "of=/dev/null", "bs=64M");
        assert.equal(fill.code, 137, fill.stderr);
        assert.match(await cgroupFile("mapped", "memory.events"), /^oom_kill [1-9]/m);
      },
    },
    {
      name: "the container can be removed, and without the option containers have the host's users again",
      async check() {
        const pid = await inspect("mapped", ".State.Pid");
        await docker("rm", "-f", "mapped");
        assert.ok(!existsSync(`/proc/${pid}`), "the process has exited");
        await docker("volume", "rm", "kept");
        await setRemap(false);
        const map = await docker("run", "--rm", "busybox", "cat", "/proc/self/uid_map");
        assert.match(map, /^\s+0\s+0\s/);
      },
    },
  ],
};
