import assert from "node:assert/strict";
import { readFileSync, statSync, writeFileSync } from "node:fs";
import { blockIo, cgroupFile, cgroupOf } from "./cgroup.ts";
import type { Group, Item } from "./suite.ts";
import { docker, ok, removeContainers, run, until } from "./tools.ts";

/** MAJOR:MINOR of the first disk. */
export function disk(): string {
  const { rdev } = statSync("/dev/vda");
  return `${(rdev >> 8) & 0xfff}:${rdev & 0xff}`;
}

const WEIGHTS = ["--blkio-weight", "300", "--blkio-weight-device", "/dev/vda:200"];
const RATES = [
  ["--device-read-bps", "/dev/vda:1mb"],
  ["--device-write-bps", "/dev/vda:2mb"],
  ["--device-read-iops", "/dev/vda:100"],
  ["--device-write-iops", "/dev/vda:200"],
].flat();

const SCHEDULER = "/sys/block/vda/queue/scheduler";

/** Fixture: the bfq module is loaded, and is the I/O scheduler of the first disk. */
export function withBfq(items: Item[]): Group {
  let previous = "none";
  return {
    name: "with the bfq scheduler",
    async before() {
      previous = /\[(.+)\]/.exec(readFileSync(SCHEDULER, "utf8"))![1]!;
      await ok("modprobe", "bfq");
      writeFileSync(SCHEDULER, "bfq");
    },
    async after() {
      writeFileSync(SCHEDULER, previous);
      await until("bfq is unloaded", () => ok("modprobe", "--remove", "bfq"));
    },
    items,
  };
}

/** Block I/O limits without the bfq module. */
export const defaultSchedulerChecks: Group = {
  name: "with the default I/O scheduler",
  afterEach: removeContainers,
  items: [
    {
      name: "--blkio-weight is scaled to io.weight, and a device weight is discarded with Docker's warning",
      async check() {
        assert.match(
          await docker("info", "--format", "{{.Warnings}}"),
          /^\[WARNING: No blkio weight_device support\]$/,
        );
        const command = ["run", "-d", "--name", "weighted", ...WEIGHTS, "busybox", "sleep", "1000"];
        const { code, stderr } = await run("docker", ...command);
        const warning =
          "WARNING: Your kernel does not support Block I/O weight_device or the cgroup is not mounted. Weight-device discarded.";
        assert.deepEqual([code, stderr.trim()], [0, warning]);
        assert.equal(await cgroupFile("weighted", "io.weight"), "default 2930");
        await docker("update", "--blkio-weight", "1000", "weighted");
        assert.equal(await cgroupFile("weighted", "io.weight"), "default 10000");
      },
    },
  ],
};

/** Block I/O limits that need bfq. */
export const bfqChecks: Group = {
  name: "block I/O",
  afterEach: removeContainers,
  items: [
    {
      name: "weights and device rate limits are in the container's cgroup",
      v1: true,
      async check() {
        assert.doesNotMatch(await docker("info", "--format", "{{.Warnings}}"), /blkio/);
        const { code, stderr } = await run(
          "docker",
          "run",
          "-d",
          ...["--name", "weighted", ...WEIGHTS, ...RATES],
          ...["busybox", "sleep", "1000"],
        );
        assert.deepEqual([code, stderr], [0, ""]);
        const rates = `${disk()} rbps=1048576 wbps=2097152 riops=100 wiops=200`;
        assert.deepEqual(blockIo(await cgroupOf("weighted")), [`300\n${disk()} 200`, rates]);
      },
    },
    {
      name: "update changes the weight of a running container, and a restart keeps it",
      async check() {
        await docker("run", "-d", "--name", "weighted", ...WEIGHTS, ...RATES, "busybox", "sleep", "1000");
        await docker("update", "--blkio-weight", "700", "weighted");
        assert.equal(await cgroupFile("weighted", "io.bfq.weight"), `default 700\n${disk()} 200`);
        await docker("restart", "-t", "0", "weighted");
        assert.equal(await cgroupFile("weighted", "io.bfq.weight"), `default 700\n${disk()} 200`);
      },
    },
    {
      name: "a weight for a disk that bfq does not schedule is refused with the reason",
      async check() {
        assert.match(readFileSync("/sys/block/vdb/queue/scheduler", "utf8"), /\[(none|mq-deadline)\]/);
        const { code, stderr } = await run(
          "docker",
          "run",
          ...["--rm", "--blkio-weight-device", "/dev/vdb:200", "busybox", "true"],
        );
        assert.equal(code, 125, stderr);
        assert.match(stderr, /limit block I\/O: .*device weights need the bfq scheduler/);
        assert.equal(await docker("ps", "-aq", "--filter", "ancestor=busybox"), "");
      },
    },
  ],
};
