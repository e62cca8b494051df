import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "../../../tools/src/root.ts";
import type { Site } from "../../acceptance/application.ts";
import { wordpress } from "../../acceptance/apps/wordpress.ts";
import { Visitor } from "../../acceptance/visitor.ts";
import { until } from "../../src/wait.ts";
import { kernelTests, toolsImage } from "./kernel.ts";
import { Server, WAIT_MS } from "./server.ts";

const ORIGIN = "https://wordpress.internal";

describe("a server with Debian 13, systemd, cgroup v2, AppArmor and ufw", function () {
  this.timeout(3 * WAIT_MS);
  let server: Server;
  /** The output of `cluster create` and of `up`. */
  const outputs: string[] = [];
  const taskOf = (service: string): Promise<string> =>
    server.creel(`ps -q --no-trunc -f name=wordpress_${service}`);
  const site: Site = {
    origin: ORIGIN,
    address: () => server.address,
    visitor: () => new Visitor(ORIGIN, site.address),
    exec: async (service, ...command) => server.creel(`exec ${await taskOf(service)}`, ...command),
  };

  async function post(token: string): Promise<void> {
    const visitor = site.visitor();
    await wordpress.logIn?.(visitor);
    await wordpress.write(visitor, token).finally(() => visitor.close());
  }

  async function comesBackWith(token: string): Promise<void> {
    const { db, html } = await until("the site answers", () => wordpress.read(site), WAIT_MS, 10_000);
    assert.ok(db?.includes(token) && html?.includes(token), `posts: ${db}; uploads: ${html}`);
  }

  /** The checks may time out while the emulated machine starts its application. */
  async function doctor(): Promise<{ hasPassed: boolean; output: string }> {
    const attempt = async () => {
      const result = await server.creel("doctor").then(
        (output) => ({ hasPassed: true, output }),
        (error: Error) => ({ hasPassed: false, output: error.message }),
      );
      return !result.output.includes("on this node: timed out") && result;
    };
    return await until("doctor finishes its checks", attempt, WAIT_MS, 10_000);
  }

  /** Asserts the limits that docs/cluster/resources.md states. */
  async function assertProcessLimits(): Promise<void> {
    const files = `/proc/sys/kernel/threads-max pids.max ${await taskOf("db")}*/pids.max`;
    const [capacity = 0, ...limits] = (await server.sh(`cd /sys/fs/cgroup/creel; cat ${files}`))
      .split("\n")
      .map(Number);
    assert.deepEqual(limits, [Math.floor(capacity * 0.8), Math.floor(capacity * 0.25)]);
  }

  before("creel cluster create and creel up", async function () {
    if (process.arch !== "x64") this.skip();
    server = new Server(wordpress.variables("production"));
    const file = await server.start();
    await server.sh("grep -q '^13' /etc/debian_version; ufw allow 22/tcp; ufw --force enable");
    outputs.push(
      await server.creel(
        `cluster create prod root@vm1 --package ${file} --encrypt-traffic --dispatcher-heartbeat 30s`,
      ),
    );
    for (const image of [await toolsImage(server.dir), ...(await wordpress.images())])
      await server.load(image);
    // Under emulation, PHP may take longer for a page than a deployment's check waits.
    const slow = join(server.dir, "emulated.yaml");
    writeFileSync(
      slow,
      "services: {nginx: {labels: {creel.check: none}}, db: {stop_grace_period: 2m, healthcheck: {start_period: 20m, start_interval: 15s, interval: 1m, timeout: 2m}}}",
    );
    outputs.push(
      await server.creel(
        `up -f ${root}/deploy/examples/wordpress/compose.yaml -f ${slow} --pull never --timeout 20m`,
      ),
    );
    // An emulated machine that has just started an application may be too busy to check its rules.
    const isChecked = (output = ""): boolean => !output.includes("could not be checked");
    await until(
      "the firewall is checked",
      async () => {
        if (!isChecked(outputs[1])) outputs[1] = await server.creel("why route wordpress.internal");
        return isChecked(outputs[1]);
      },
      WAIT_MS,
      10_000,
    );
    await server.sh("ufw allow 80,443/tcp");
    await until(
      "WordPress is installed",
      async () => (await wordpress.setUp?.(site)) ?? true,
      WAIT_MS,
      10_000,
    );
    await post("first");
  });
  after(() => server?.remove());

  it("is told the command for ufw by cluster create and up, and then passes doctor", async () => {
    for (const output of outputs)
      assert.match(output, /ufw closes ports 80 and 443.*`ufw allow 80,443\/tcp`/);
    const { hasPassed, output } = await doctor();
    assert.ok(hasPassed, output);
    assert.doesNotMatch(output, /ufw (closes|blocks)|cannot (connect|reach)/);
    assert.match(await server.creel("info -f", "{{.CgroupVersion}} {{.SecurityOptions}}"), /^2 .*apparmor/);
  });

  kernelTests(() => server);

  it("limits the processes of tasks, and gives builds a low priority", async () => {
    await assertProcessLimits();
    const context = join(server.dir, "context");
    mkdirSync(context);
    const step = "test $(cat /sys/fs/cgroup/cpu.weight) -lt 30 && test $(cat /proc/self/oom_score_adj) -gt 0";
    writeFileSync(join(context, "Dockerfile"), `FROM busybox\nRUN ${step}\n`);
    await server.creel(`build ${context}`);
  });

  it("is left alone by needrestart", async () => {
    // Debian 12 and Ubuntu 22.04 lack the exception for programs that run from memory.
    const listWith = (edit: string): Promise<string> =>
      server.sh(
        `sed '/memfd/d; ${edit}' /etc/needrestart/needrestart.conf > /run/older.conf; needrestart -c /run/older.conf -b -r l -l`,
      );
    assert.doesNotMatch(await listWith(""), /creel/);
    assert.match(await listWith("s/conf[.]d/none/"), /creel-containers\.service/);
  });

  it("shuts its database down in order at a reboot, and comes back with all data", async () => {
    const bootId = (): Promise<string> => server.sh("cat /proc/sys/kernel/random/boot_id");
    const boot = await bootId();
    // The same container starts again, and only the service's log has its earlier runs.
    const log = (): Promise<string> => server.creel("service logs --raw wordpress_db");
    const shutdownsIn = (text: string): number => text.split("mariadbd: Shutdown complete").length - 1;
    const earlier = shutdownsIn(await log());
    await server.creel("cluster reboot --timeout 20m");
    assert.notEqual(await bootId(), boot);
    await comesBackWith("first");
    const output = await log();
    assert.equal(shutdownsIn(output), earlier + 1, output);
    assert.doesNotMatch(await server.creel("service ps wordpress_db"), /Failed/);
    assert.match(await server.sh("journalctl -b -1 -u creeld"), /the machine shuts down; handing over/);
    await post("second");
    await assertProcessLimits();
    await until("all is well", () => server.creel("status"), WAIT_MS, 10_000);
    assert.doesNotMatch(await server.sh("systemctl --failed"), /creel/);
  });

  describe("without the memory controller, as on a Raspberry Pi", () => {
    before(() => server.restartWith("cgroup_disable=memory,cpuset"));
    // In the usual order, no test follows, so no reboot is needed.
    after(() => process.env.CREEL_TEST_REVERSE && server.restartWith(""));

    it("comes back, reports what is missing, and starts containers with a warning", async () => {
      await comesBackWith("first");
      assert.equal(
        await server.creel("info -f", "{{.MemoryLimit}} {{.SwapLimit}} {{.CPUSet}} {{.PidsLimit}}"),
        "false false false true",
      );
      const checked = await doctor();
      assert.match(checked.output, /memory limits have no effect/);
      assert.ok(!checked.hasPassed);
      const output = await server.creel("run --rm -m 32m --cpuset-cpus 0 busybox echo started");
      assert.match(output, /started\n.*memory limit capabilities.*\n.*Cpuset discarded/);
    });
  });
});
