import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { existsSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { requestWhoami } from "../../tools/src/demo/requests.ts";
import { whoamiImage } from "../../tools/src/image.ts";
import { root } from "../../tools/src/root.ts";
import { VmCluster } from "../../tools/src/vm/machines.ts";
import { busyboxImage } from "../src/images/images.ts";
import { until } from "../src/wait.ts";

/** Enough for emulated machines. */
const WAIT_MS = 420_000;
const NAMES = ["vm1", "vm2", "vm3"];

describe("a cluster of virtual machines with the Debian package", function () {
  this.timeout(1_800_000);
  this.slow(0);
  const dir = mkdtempSync("/var/tmp/creel-vm-");
  const machines = join(dir, "machines");
  let cluster: VmCluster;
  const vm = (...args: string[]) =>
    execFileSync(join(root, "deploy/vm"), [...args, "--dir", machines], { stdio: "inherit" });
  const run = (line: string, name = "vm1") => cluster.docker(name, ...line.split(" "));
  const ask = (name: string) => requestWhoami(cluster.machine(name).address, 8080, 30_000);
  const untilSlowly = <T>(what: string, check: () => Promise<T | false>) =>
    until(what, check, WAIT_MS, 2_000);

  /** Waits until this many replicas run, and each answers through each of these machines. Returns one response per replica. */
  function serving(replicas: number, names = NAMES): Promise<Record<string, string>[]> {
    return untilSlowly(`${replicas} replicas answer`, async () => {
      assert.equal(await run("service ls -f name=web --format {{.Replicas}}"), `${replicas}/${replicas}`);
      const answers = new Map<string, Record<string, string>>();
      for (const name of names) {
        answers.clear();
        for (let n = 0; n < 10 * replicas; n++)
          await ask(name).then((answer) => answers.set(answer.hostname!, answer));
        assert.equal(answers.size, replicas, `through ${name}`);
      }
      return [...answers.values()];
    });
  }

  /** The number of times that the container `kept` has started, which it counts in its volume. */
  const starts = async (name: string) =>
    (await untilSlowly(`kept on ${name}`, () => run("exec kept cat /data/starts", name))).split("\n").length;

  before("deploy/vm up", async () => {
    vm("up", "--nodes", "3");
    cluster = VmCluster.open(machines);
    const file = join(dir, "file");
    for (const image of [await whoamiImage(), await busyboxImage()]) {
      writeFileSync(file, image);
      await Promise.all(NAMES.map((name) => run(`load -i ${file}`, name)));
    }
    writeFileSync(file, "open-sesame");
    await run(`secret create token ${file}`);
    const kept = "run -d --init --name kept --restart always -v data:/data busybox sh -c".split(" ");
    for (const name of NAMES)
      await cluster.docker(name, ...kept, "echo start >> /data/starts; busybox sync; exec sleep 10000");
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
    const end = (await answered()).at(-1)! + 185 * 5;
    await untilSlowly("ping is answered with the new key", async () => (await answered()).at(-1)! > end);
    assert.equal((await answered()).filter((n) => n >= start && n < end).length, end - start);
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
