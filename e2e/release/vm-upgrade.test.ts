import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { basename, join } from "node:path";
import { debianPackage } from "../../tools/src/lab/servers/package.ts";
import { VmCluster } from "../../tools/src/vm/machines.ts";
import { steadyTraffic } from "../src/clients/steady-traffic.ts";
import { note } from "../src/faults/faults.ts";
import { eventually } from "../src/wait.ts";
import { PREVIOUS_RELEASE, useRelease } from "./releases.ts";
import { untilSlowly, VmWorkload } from "./vm-workload.ts";

/** The first manager last. */
const ORDER = ["vm2", "vm1"];
/** dpkg waits until creeld is ready. Each poll costs an emulated machine several seconds. */
const INSTALL = { withinMs: 1_200_000, pollMs: 15_000 };

describe("a cluster of virtual machines with the Debian package of the previous release", function () {
  this.timeout(3_600_000);
  this.slow(0);
  const previous = useRelease(PREVIOUS_RELEASE);
  let dir: string;
  let current: string;
  let cluster: VmCluster;
  let workload: VmWorkload;

  /** Runs a script as the machine's root. The machines have no sshd. */
  const onHost = (name: string, script: string): Promise<string> =>
    cluster.docker(
      name,
      ..."exec host busybox nsenter -t 1 -m -- /bin/sh -ec".split(" "),
      `export PATH=/usr/sbin:/usr/bin; ${script}`,
    );

  /** The containers' state as reported by Creel, by the kernel, and by a container itself. */
  async function containersOf(name: string): Promise<unknown> {
    const ids = (await workload.run("ps -aq", name)).split("\n").sort();
    const format = "{{.Name}}:{{.State.Status}}:{{.State.Pid}}:{{.State.StartedAt}}:{{.RestartCount}}";
    return {
      states: await cluster.docker(name, "inspect", "-f", format, ...ids),
      processes: await onHost(name, "pgrep -x whoami"),
      starts: await workload.starts(name),
    };
  }

  /** dpkg runs in a separate unit, because the connection to creeld drops during the upgrade. */
  async function upgrade(name: string): Promise<void> {
    const install = `dpkg --install /root/${basename(current)} >/root/log 2>&1; echo exit code $? >>/root/log`;
    await onHost(name, `systemd-run --quiet sh -c '${install}'`);
    const hasEnded = async (): Promise<string> => {
      const text = await onHost(name, "cat /root/log");
      assert.match(text, /exit code/);
      return text;
    };
    const log = await eventually(`dpkg ends on ${name}`, hasEnded, INSTALL.withinMs, INSTALL.pollMs);
    assert.match(log, /exit code 0$/);
    assert.doesNotMatch(log, /cannot start/);
    assert.equal(
      await onHost(name, "ps -o unit:40= -C creel-shim,creel-engine | uniq"),
      "creel-containers.service",
    );
    // The kernel marks a program whose file dpkg has replaced.
    const programs = `for pid in $(systemctl show -P MainPID creeld) $(cat /run/creel/engine.pid); do readlink /proc/$pid/exe; done`;
    await untilSlowly(`the new creeld and engine run on ${name}`, async () =>
      /^\S+\n\S+\/creel-engine$/.test(await onHost(name, programs)),
    );
    await untilSlowly("all nodes are ready", async () =>
      (await workload.run("node ls --format {{.Status}}")).split("\n").every((status) => status === "Ready"),
    );
    await workload.serving(ORDER.length);
    note(`${name} is upgraded`);
  }

  before("starts the machines and a service", async () => {
    dir = mkdtempSync("/var/tmp/creel-vm-");
    current = debianPackage();
    cluster = await VmCluster.up({
      dir: join(dir, "machines"),
      nodes: ORDER.length,
      memory: "1G",
      package: debianPackage(previous),
      files: [current],
      progress: note,
    });
    workload = await VmWorkload.start(cluster);
    // Twenty times the default, as the restart of an emulated creeld takes that much longer.
    if (cluster.machine("vm1").accelerator === "tcg")
      await workload.run("swarm update --dispatcher-heartbeat 100s");
    for (const name of ORDER)
      await workload.run("run -d --name host --privileged --pid host busybox sleep 10000", name);
    await workload.run("service create -d --name web --mode global -p 8080:8080 whoami");
    await workload.serving(ORDER.length);
  });
  after(async () => {
    if (process.env.CREEL_KEEP) return console.log(`machines kept in ${dir}/machines`);
    await cluster?.down();
    if (dir) rmSync(dir, { recursive: true, force: true });
  });

  it("is upgraded machine by machine under requests, of which none fails, and no container restarts", async () => {
    const before = await Promise.all(ORDER.map(containersOf));
    const targets = cluster.machines.map(({ address }) => `${address}:8080`);
    const stop = steadyTraffic({ targets, rate: 6, standing: 3, slowMs: 1_000, timeoutMs: 30_000 });
    try {
      for (const name of ORDER) await upgrade(name);
    } catch (error) {
      await stop();
      throw error;
    }
    const { total, failures } = await stop();
    note(`${total} requests, ${failures.length} failed`);
    assert.ok(total > 0);
    assert.deepEqual(failures, []);
    assert.deepEqual(await Promise.all(ORDER.map(containersOf)), before);

    await workload.run("service update -d --env-add TASK=updated web");
    await untilSlowly("the upgraded nodes run new tasks", async () =>
      (await workload.serving(ORDER.length)).every(({ task }) => task === "updated"),
    );
  });
});
