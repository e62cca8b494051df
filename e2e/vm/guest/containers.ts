import assert from "node:assert/strict";
import { readFileSync, statSync } from "node:fs";
import { cgroupFile, cgroupOf, exists, frozen, type Limits, limits, on, reserved } from "./cgroup.ts";
import type { Group } from "./suite.ts";
import { docker, get, inspect, removeContainers, run, until } from "./tools.ts";

const LIMITS = [
  "--memory",
  "64m",
  "--cpus",
  "0.5",
  "--pids-limit",
  "20",
  "--cpu-shares",
  "512",
  "--cpuset-cpus",
  "0",
];

/** Runs a shell command in a new container. */
const sh = (line: string, ...flags: string[]) =>
  run("docker", "run", "--rm", ...flags, "busybox", "sh", "-c", line);

async function shOk(line: string, ...flags: string[]): Promise<string> {
  const { code, stdout, stderr } = await sh(line, ...flags);
  assert.equal(code, 0, `${line}: exit ${code}: ${stdout}${stderr}`);
  return stdout;
}

/** Major and minor number of a disk of this machine. */
function diskNumbers(path: string): { major: number; minor: number } {
  const { rdev } = statSync(path);
  return { major: (rdev >> 8) & 0xfff, minor: rdev & 0xff };
}

const MIB = 1 << 20;

/** Asserts the limits in a container's cgroup. */
async function assertLimits(name: string, expected: Limits): Promise<void> {
  assert.deepEqual(limits(await cgroupOf(name)), expected);
}

/** Starts the container `limited`, which has resource limits and a published port. */
const runLimited = () => docker("run", "-d", "--name", "limited", "-p", "8081:8080", ...LIMITS, "whoami");

/** Standalone containers. */
export const containerChecks: Group = {
  name: "containers",
  afterEach: removeContainers,
  items: [
    {
      name: "docker run returns a container's output and exit code",
      brief: true,
      v1: true,
      async check() {
        const { code, stdout } = await sh("echo hello; exit 7");
        assert.deepEqual([code, stdout], [7, "hello"]);
      },
    },
    {
      name: "docker info shows the cgroup version",
      v1: true,
      async check() {
        const version = await docker("info", "--format", "{{.CgroupVersion}} {{.CgroupDriver}}");
        assert.equal(version, on("2 cgroupfs", "1 cgroupfs"));
      },
    },
    {
      name: "limits are in the container's cgroup, as the host sees it",
      brief: true,
      v1: true,
      async check() {
        await runLimited();
        const memory = { memory: String(64 * MIB), swap: String(64 * MIB), reservation: on("0", "max") };
        const cpu = { cpu: "50000 100000", share: on("59", "512"), cpus: "0" };
        await assertLimits("limited", { ...memory, ...cpu, pids: "20" });
        assert.equal(await cgroupFile("limited", "cgroup.procs"), await inspect("limited", ".State.Pid"));
      },
    },
    {
      name: "the container sees its own cgroup as the root, with its limits",
      v1: true,
      async check() {
        const files = on(
          "memory.max cpu.max pids.max",
          "memory/memory.limit_in_bytes cpu/cpu.cfs_quota_us pids/pids.max",
        );
        const line = `sed 's/.*://' /proc/self/cgroup | sort -u; cd /sys/fs/cgroup; cat ${files}; cd ${on(".", "systemd")}; ls -d creel; mkdir below`;
        const { stdout, stderr } = await sh(line, "--cgroupns", "private", ...LIMITS);
        const cpu = on("50000 100000", "50000");
        assert.deepEqual(stdout.split("\n"), ["/", String(64 * MIB), cpu, "20"]);
        assert.match(stderr, /creel: No such file[\s\S]*below.*: Read-only file system/);
      },
    },
    {
      name: "the container cannot raise its limits",
      async check() {
        const { stdout, stderr } = await sh(
          "cd /sys/fs/cgroup; echo max > memory.max; mkdir below; mount -o remount,rw /sys/fs/cgroup; cat memory.max",
          "--memory",
          "64m",
        );
        assert.match(stderr, /memory\.max: Read-only file system/);
        assert.match(stderr, /below.*: Read-only file system/);
        assert.match(stderr, /permission denied|not permitted/i);
        assert.equal(stdout, "67108864");
      },
    },
    {
      name: "a container cannot exceed its PIDs limit",
      async check() {
        const line = "i=0; while [ $i -lt 40 ]; do sleep 2 & i=$((i+1)); done; wait; echo never";
        const { stdout, stderr } = await sh(line, "--pids-limit", "12");
        assert.match(`${stdout}${stderr}`, /can't fork: Resource temporarily unavailable/);
      },
    },
    {
      name: "a container that exceeds its memory limit is reported as OOM-killed",
      brief: true,
      v1: true,
      async check() {
        const flags = ["--name", "oom", "--memory", "24m", "--memory-swap", "24m"];
        const { code } = await run(
          "docker",
          "run",
          ...flags,
          "busybox",
          "dd",
          "if=/dev/zero",
          "of=/dev/null",
          "bs=64M",
        );
        assert.equal(code, 137);
        assert.equal(await inspect("oom", ".State.OOMKilled"), "true");
      },
    },
    {
      name: "a container can use only the devices that were added, with their permissions",
      v1: true,
      async check() {
        const { major, minor } = diskNumbers("/dev/vda");
        const make = `busybox mknod /tmp/disk b ${major} ${minor} && head -c 1 /tmp/disk > /tmp/one`;
        const refused = await sh(make);
        assert.match(refused.stderr, /Operation not permitted/);
        await shOk("head -c 1 /dev/vda > /tmp/one", "--device", "/dev/vda:/dev/vda:r");
        const write = await sh("echo > /dev/vda", "--device", "/dev/vda:/dev/vda:r");
        assert.match(write.stderr, /not permitted/);
        await shOk("head -c 8 /dev/urandom > /dev/null && echo > /dev/null");
        await shOk(make, "--privileged");
      },
    },
    {
      name: "pause freezes the cgroup, and unpause thaws it",
      v1: true,
      async check() {
        await runLimited();
        await docker("pause", "limited");
        assert.ok(frozen(await cgroupOf("limited")));
        assert.equal(await inspect("limited", ".State.Status"), "paused");
        await docker("unpause", "limited");
        assert.ok(!frozen(await cgroupOf("limited")));
      },
    },
    {
      name: "exec joins the container's cgroup",
      async check() {
        await docker("run", "-d", "--name", "shell", "--memory", "64m", "busybox", "sleep", "1000");
        assert.equal(await docker("exec", "shell", "cat", "/proc/self/cgroup"), "0::/");
        assert.equal(
          await docker("exec", "shell", "cat", "/proc/1/oom_score_adj", "/proc/self/oom_score_adj"),
          "0\n0",
        );
      },
    },
    {
      name: "--cgroupns host shows the host's cgroups, and --privileged makes cgroups writable",
      async check() {
        const path = await shOk("cat /proc/self/cgroup", "--cgroupns", "host");
        assert.match(path, /^0::\/creel\/[0-9a-f]{64}/);
        await shOk("mkdir /sys/fs/cgroup/below && ls /sys/fs/cgroup/below/cgroup.procs", "--privileged");
      },
    },
    {
      name: "update changes the limits of a running container, and stats shows them",
      v1: true,
      async check() {
        await runLimited();
        const flags = ["--memory", "96m", "--memory-swap", "128m", "--memory-reservation", "16m"];
        await docker(
          "update",
          ...flags,
          "--cpus",
          "0.7",
          "--cpu-shares",
          "2048",
          "--pids-limit",
          "30",
          "limited",
        );
        const memory = { memory: String(96 * MIB), swap: String(32 * MIB), reservation: reserved(16 * MIB) };
        const cpu = { cpu: "70000 100000", share: on("174", "2048"), cpus: "0" };
        await assertLimits("limited", { ...memory, ...cpu, pids: "30" });
        const stats = await docker("stats", "--no-stream", "--format", "{{.MemUsage}} {{.PIDs}}", "limited");
        assert.match(stats, / \/ 96MiB [1-9]\d*$/);
      },
    },
    {
      name: "stats shows CPU usage and block I/O",
      async check() {
        const busy = "dd if=/dev/vda of=/dev/null bs=64k skip=20000 count=1; while :; do :; done";
        await docker(
          "run",
          "-d",
          "--name",
          "busy",
          "--device",
          "/dev/vda:/dev/vda:r",
          "busybox",
          "sh",
          "-c",
          busy,
        );
        const reported = await until("it has read", async () => {
          const line = await docker("stats", "--no-stream", "--format", "{{.CPUPerc}} {{.BlockIO}}", "busy");
          return line.endsWith(" 0B / 0B") ? undefined : line;
        });
        const [, cpu, read] = /^([0-9.]+)% ([0-9.]+)kB \/ 0B$/.exec(reported) ?? assert.fail(reported);
        assert.ok(Number(cpu) > 1 && Number(read) >= 65, reported);
      },
    },
    {
      name: "update removes limits from a running container, and sets them on a stopped one",
      async check() {
        await runLimited();
        await docker("update", "--memory-swap", "-1", "--pids-limit", "-1", "limited");
        const { swap, pids } = limits(await cgroupOf("limited"));
        assert.deepEqual([swap, pids], ["max", "max"]);
        await docker("create", "--name", "later", "busybox", "sleep", "1000");
        await docker("update", "--cpuset-cpus", "0", "--memory", "32m", "--cpus", "0.2", "later");
        await docker("start", "later");
        const memory = { memory: String(32 * MIB), swap: String(32 * MIB), reservation: on("0", "max") };
        const cpu = { cpu: "20000 100000", share: on("100", "1024"), cpus: "0" };
        await assertLimits("later", { ...memory, ...cpu, pids: "max" });
        const refused = await run("docker", "update", "--cpuset-cpus", "1", "later");
        assert.match(refused.stderr, /Requested CPUs are not available - requested 1, available: 0/);
      },
    },
    {
      name: "a published port answers on the host's address and on loopback",
      async check() {
        await runLimited();
        const id = (await inspect("limited", ".Id")).slice(0, 12);
        for (const host of ["127.0.0.1", "10.0.2.15"]) {
          const answer = await until("an answer", () => get(`http://${host}:8081/`));
          assert.match(answer, new RegExp(id));
        }
      },
    },
    {
      name: "a removed container leaves no cgroup and no mount",
      v1: true,
      async check() {
        await runLimited();
        const [id, cgroup] = [await inspect("limited", ".Id"), await cgroupOf("limited")];
        await docker("rm", "-f", "limited");
        assert.ok(!exists(cgroup));
        assert.ok(!readFileSync("/proc/self/mounts", "utf8").includes(id));
      },
    },
  ],
};
