import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { setTimeout as delay } from "node:timers/promises";
import { on } from "./cgroup.ts";
import { answering, replicas } from "./service.ts";
import type { Check, Group } from "./suite.ts";
import { docker, inspect, note, ok, property, removeContainers, run, until } from "./tools.ts";

const pids = async (): Promise<string[]> =>
  Promise.all((await replicas()).map((name) => inspect(name, ".State.Pid")));

const enginePid = (): number => Number(readFileSync("/run/creel/engine.pid", "utf8"));

/** Restarts of the daemons on a node with a service. */
export const restartChecks: Check[] = [
  {
    name: "systemctl restart creeld leaves containers running, and they answer",
    async check() {
      const [before, engine, main] = [await pids(), enginePid(), await property("MainPID")];
      await ok("systemctl", "restart", "creeld");
      assert.equal((await answering(4)).size > 0, true);
      assert.deepEqual(await pids(), before);
      assert.equal(enginePid(), engine);
      assert.notEqual(await property("MainPID"), main);
      await until("both answer", async () => (await answering()).size === 2);
    },
  },
  {
    name: "systemctl stop creeld leaves containers running, and the socket starts it again",
    async check() {
      const before = await pids();
      await ok("systemctl", "stop", "creeld");
      assert.equal(await property("ActiveState"), "inactive");
      // Requests are distributed at random: a few of them can all reach the same replica.
      await until("both answer", async () => (await answering()).size === 2);
      assert.equal(await property("ActiveState"), "inactive");
      assert.deepEqual(await pids(), before);
      assert.equal(await property("ActiveState"), "active");
    },
  },
  {
    name: "systemd restarts creeld after it is killed",
    async check() {
      const [before, main] = [await pids(), await property("MainPID")];
      process.kill(Number(main), "SIGKILL");
      await until("another process", async () => {
        const now = await property("MainPID");
        return now !== "0" && now !== main;
      });
      assert.deepEqual(await pids(), before);
      await until("both answer", async () => (await answering()).size === 2);
    },
  },
  {
    name: "creeld restarts creel-engine after it is killed, and containers keep running",
    async check() {
      const [before, engine] = [await pids(), enginePid()];
      process.kill(engine, "SIGKILL");
      await until("another engine", async () => enginePid() !== engine);
      await until("the same containers", async () => {
        assert.deepEqual(await pids(), before);
        return true;
      });
      await until("both answer", async () => (await answering()).size === 2);
    },
  },
];

/** The CPU time of a process, in ticks. */
function cpuTime(pid: number | string | undefined): number {
  const [user, system] = readFileSync(`/proc/${pid}/stat`, "utf8").split(" ").slice(13, 15);
  return Number(user) + Number(system);
}

export const priorityCheck: Check = {
  name: "creeld gets CPU before a busy container",
  v1: true,
  async check() {
    const spin = ["sh", "-c", "while :; do :; done"];
    const cgroups = readFileSync(`/proc/${await property("MainPID")}/cgroup`, "utf8");
    const [, cgroup] = on(/^0::(.*)$/m, /^\d+:cpu,cpuacct:(.*)$/m).exec(cgroups) ?? [];
    await docker("run", "-d", "--name", "busy", "--cpuset-cpus", "0", "busybox", ...spin);
    const beside = spawn("taskset", ["-c", "0", ...spin], { stdio: "ignore" });
    try {
      writeFileSync(`/sys/fs/cgroup${on("", "/cpu")}${cgroup}/cgroup.procs`, String(beside.pid));
      const both = [beside.pid, await inspect("busy", ".State.Pid")];
      const before = both.map(cpuTime);
      await delay(5_000);
      const [own = 0, container = 0] = both.map((pid, index) => cpuTime(pid) - before[index]!);
      note(`${own} ticks in creeld's cgroup, and ${container} in the container`);
      assert.ok(own > 4 * container);
    } finally {
      beside.kill("SIGKILL");
      await docker("rm", "-f", "busy");
    }
  },
};

/** On SIGTERM, records in its volume whether the host still has its IP address. */
const WITNESS =
  "trap 'sleep 2; ip address show eth0 | grep -c 10.0.2.15 > /seen/stopped; exit 0' TERM; while :; do sleep 1; done";

/** A reboot of a node with a service and with containers of several restart policies. */
export const rebootChecks: Group = {
  name: "after a reboot",
  async before() {
    const policies = { always: "always", stopped: "unless-stopped", once: "no" };
    for (const [name, policy] of Object.entries(policies))
      await docker("run", "-d", "--name", name, "--restart", policy, "busybox", "sleep", "100000");
    await docker("stop", "-t", "0", "stopped");
    const options = [
      "--name",
      "witness",
      "--restart",
      "unless-stopped",
      "--network",
      "host",
      "-v",
      "seen:/seen",
    ];
    await docker("run", "-d", ...options, "busybox", "sh", "-c", WITNESS);
  },
  reboot: true,
  beforeEach: () => until("creeld answers", async () => (await run("docker", "version")).code === 0),
  after: removeContainers,
  items: [
    {
      name: "the reboot stopped containers with their stop signal, while the network was up",
      async check() {
        await until("witness runs", async () => (await inspect("witness", ".State.Running")) === "true");
        assert.equal(await docker("exec", "witness", "cat", "/seen/stopped"), "1");
      },
    },
    {
      name: "services run again, and containers follow their restart policies",
      async check() {
        const running = async () => (await docker("ps", "--format", "{{.Names}}")).split("\n");
        await until("both containers", async () => {
          const names = await running();
          return ["always", "witness"].every((name) => names.includes(name));
        });
        await until("both replicas answer", async () => (await answering()).size === 2);
        const names = await running();
        assert.deepEqual(
          ["once", "stopped"].filter((name) => names.includes(name)),
          [],
        );
      },
    },
  ],
};
