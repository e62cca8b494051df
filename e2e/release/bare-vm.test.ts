import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { debianPackage } from "../../tools/src/lab/servers/package.ts";
import { root } from "../../tools/src/root.ts";
import { VmCluster } from "../../tools/src/vm/machines.ts";
import { copyStorefront, STOREFRONT_ANSWER, storefrontBase } from "../src/apps/storefront.ts";
import { program } from "../src/clients/cli.ts";
import { SshClient } from "../src/clients/ssh-client.ts";
import { until } from "../src/wait.ts";

/** Enough for emulated machines. */
const WAIT_MS = 1_500_000;

describe("bare virtual machines", function () {
  this.timeout(3 * WAIT_MS);
  this.slow(0);
  let dir: string;
  let client: SshClient;
  let vms: VmCluster | undefined;
  const ssh = (name: string, command: string) =>
    program(join(client.dir, "bin/ssh"), ["-o", "ConnectTimeout=60", `root@${name}`, command]);

  before("starts three machines with Debian and sshd", async () => {
    dir = mkdtempSync("/var/tmp/creel-vm-");
    client = new SshClient(join(dir, "client"));
    const read = (name: string) => readFileSync(join(client.dir, name), "utf8");
    const keys = { user: read("key.pub"), host: read("host-key") };
    vms = await VmCluster.bare(
      { dir: join(dir, "machines"), nodes: 3, memory: "1G", progress: console.log },
      keys,
    );
    for (const { name, address } of vms.machines) {
      client.configure(`Host ${name}\n  HostName ${address}`);
      await until(`sshd of ${name}`, async () => ssh(name, "true").code === 0, WAIT_MS, 2000);
      assert.equal(ssh(name, "command -v creel || command -v docker || command -v node").stdout, "");
    }
  });
  after(async () => {
    if (process.env.CREEL_KEEP) return console.log(`machines kept in ${dir}`);
    await vms?.down();
    rmSync(dir, { recursive: true, force: true });
  });

  it("run a compose project after creel cluster create and creel up", async () => {
    const { machines } = vms!;
    const project = join(dir, "shop");
    copyStorefront(project);
    const creel = (args: string[], input?: Buffer) => {
      const { status } = spawnSync(join(root, "bin/creel"), args, {
        cwd: project,
        env: { ...process.env, ...client.env },
        stdio: ["pipe", "inherit", "inherit"],
        timeout: WAIT_MS,
        input,
      });
      assert.equal(status, 0, `creel ${args.join(" ")}`);
    };
    // Emulated machines are too slow for elections, and their heartbeats are late.
    const emulated = machines[0]!.accelerator === "tcg";
    const slow = emulated ? ["--managers", "1", "--dispatcher-heartbeat", "30s"] : [];
    const file = debianPackage();
    creel([
      "cluster",
      "create",
      "prod",
      ...machines.map(({ name }) => `root@${name}`),
      "--package",
      file,
      ...slow,
    ]);
    // The machines reach no registry, from which they would pull this image.
    creel(["load"], await storefrontBase());
    creel(["up", ...(emulated ? ["--timeout", "20m"] : [])]);

    for (const { name, address } of machines) {
      const ask = async () =>
        STOREFRONT_ANSWER.test(await (await fetch(`http://${address}:8080/cgi-bin/hit`)).text());
      await until(`the shop answers through ${name}`, ask, WAIT_MS, 2000);
      assert.equal(ssh(name, "systemctl is-enabled creeld.service").stdout, "enabled\n");
    }
    const nodes = ["-c", "prod", "node", "ls", "--format", "{{.Status}}"];
    assert.equal((await client.docker.run(nodes, { timeout: WAIT_MS })).stdout, "Ready\nReady\nReady\n");
  });
});
