import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { existsSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { debianPackage } from "../../tools/src/lab/servers/package.ts";
import { root } from "../../tools/src/root.ts";
import { VmCluster } from "../../tools/src/vm/machines.ts";
import { untilSlowly, VmWorkload } from "./vm-workload.ts";

const NAMES = ["vm1", "vm2", "vm3"];

describe("a cluster of virtual machines with the Debian package", function () {
  this.timeout(1_800_000);
  this.slow(0);
  const dir = mkdtempSync("/var/tmp/creel-vm-");
  const machines = join(dir, "machines");
  let cluster: VmCluster;
  const vm = (...args: string[]) =>
    execFileSync(join(root, "deploy/vm"), [...args, "--dir", machines], { stdio: "inherit" });
  let workload: VmWorkload;
  const run = (line: string, name?: string) => workload.run(line, name);
  const ask = (name: string) => workload.ask(name);
  const serving = (replicas: number, names?: string[]) => workload.serving(replicas, names);
  const starts = (name: string) => workload.starts(name);

  before("deploy/vm up", async () => {
    vm("up", "--nodes", "3", "--package", debianPackage());
    cluster = VmCluster.open(machines);
    workload = await VmWorkload.start(cluster);
    writeFileSync(join(dir, "token"), "open-sesame");
    await run(`secret create token ${join(dir, "token")}`);
  });
  beforeEach("starts all machines and a service", async () => {
    await Promise.all(NAMES.map((name) => cluster.start(name)));
    await untilSlowly(
      "all nodes are ready",
      async () => (await run("node ls --format {{.Status}}")) === "Ready\nReady\nReady",
    );
    // A new service, because tests change its spec and the placement of its tasks.
    if (await run("service ls -q")) await run("service rm web");
    await run(
      "service create -d --name web --replicas 3 -p 8080:8080 --secret token -e NODE={{.Node.Hostname}} whoami",
    );
    await serving(3);
  });
  after("deploy/vm down", () => {
    if (process.env.CREEL_KEEP) return console.log(`machines kept in ${machines}`);
    if (existsSync(join(machines, "machines.json"))) {
      vm("down");
      assert.deepEqual(readdirSync(machines), []);
    }
    rmSync(dir, { recursive: true, force: true });
  });

  it("has systemd and cgroup v2", async () => {
    for (const name of NAMES) {
      assert.equal(await run("info -f {{.CgroupVersion}}", name), "2");
      assert.equal(await run("run --rm --pid host busybox cat /proc/1/comm", name), "systemd");
    }
  });

  it("scales a service, which answers on each machine and sees the client's address", async () => {
    await run("service scale -d web=6");
    assert.deepEqual(new Set((await serving(6)).map(({ node }) => node)), new Set(NAMES));
    for (const name of NAMES)
      assert.equal(
        (await ask(name)).client!.split(":")[0],
        cluster.machine(name).address.replace(/\d+$/, "1"),
      );
  });

  it("updates a service task by task, and no request fails", async () => {
    await run("service update -d --env-add TASK=updated web");
    while ((await run("service inspect -f {{.UpdateStatus}} web")).includes("completed") === false)
      for (let n = 0; n < 30; n++) await ask(NAMES[n % 3]!);
    assert.deepEqual(
      (await serving(3)).map(({ task }) => task),
      ["updated", "updated", "updated"],
    );
  });

  it("rotates the keys of an encrypted network in the kernel, and loses no packet", async () => {
    await run("network create -d overlay --attachable --opt encrypted private");
    await run("run -d --name server --network private whoami", "vm2");
    await run("run -dt --name ping --network private busybox busybox ping -i 0.2 server", "vm3");
    const answered = async () =>
      [...(await run("logs ping", "vm3")).matchAll(/seq=(\d+) /g)].map(([, n]) => Number(n));
    const start = await untilSlowly("ping is answered", async () => (await answered()).at(-1) || false);
    await run("swarm ca --rotate --quiet");
    // Sessions of the old key end after 180 s.
    const rotated = (await answered()).at(-1)!;
    const end = rotated + 185 * 5;
    await untilSlowly("ping is answered with the new key", async () => (await answered()).at(-1)! > end);
    const replies = new Set(await answered());
    const lost = Array.from({ length: end - start }, (_, i) => start + i).filter((n) => !replies.has(n));
    assert.deepEqual(lost, [], `lost ${lost}; the rotation ran from ${start} to ${rotated}`);
    await run("rm -f ping", "vm3");
    await run("rm -f server", "vm2");
  });

  it("replaces the replicas of a machine that has lost power", async () => {
    const lost = (await serving(3)).find(({ node }) => node !== "vm1")!.node!;
    vm("kill", lost);
    await serving(
      3,
      NAMES.filter((name) => name !== lost),
    );
  });

  it("lets a machine rejoin after a reboot", async () => {
    const before = await starts("vm2");
    vm("stop", "vm2");
    vm("start", "vm2");
    await serving(3);
    assert.equal(await starts("vm2"), before + 1);
  });

  it("loses nothing when all machines reboot at once", async () => {
    const objects = () =>
      Promise.all(["node", "service", "secret", "network"].map((kind) => run(`${kind} ls -q`)));
    const [before, counts] = [await objects(), await Promise.all(NAMES.map(starts))];
    await Promise.all(NAMES.map((name) => cluster.stop(name)));
    await Promise.all(NAMES.map((name) => cluster.start(name)));
    await serving(3);
    assert.deepEqual(await objects(), before);
    assert.deepEqual(
      await Promise.all(NAMES.map(starts)),
      counts.map((count) => count + 1),
    );
  });
});
