import assert from "node:assert/strict";
import { readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { requestWhoami } from "../../../tools/src/demo/requests.ts";
import { creel, docker } from "../../src/clients/cli.ts";
import { nodesBy, processIds, runningTasks } from "../../src/faults/faults.ts";
import { loadTestImages } from "../../src/images/images.ts";
import { createCluster, leaveCluster } from "../../src/lab/cluster-setup.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { until } from "../../src/wait.ts";

describe("backup, and the loss of all managers", () => {
  const fixture = useLab({ nodes: 3, join: false });
  const on = (node: string) => docker(fixture.lab, node);
  const file = (name: string) => join(fixture.lab.dir, name);
  const restore = (path: string, input = "") =>
    creel(fixture.lab, "node1").run(["cluster", "restore", path], { input });

  /** Replaces the node with an empty machine of the same name and address. */
  async function replace(node: string): Promise<void> {
    await fixture.lab.kill(node);
    rmSync(file(`${node}/data`), { recursive: true });
    await fixture.lab.restart(node);
  }

  const about = (node: string) =>
    Promise.all([
      on(node).ok("service", "ls", "--format", "{{.ID}} {{.Name}} {{.Image}} {{.Ports}}"),
      on(node).ok("secret", "ls", "--format", "{{.ID}} {{.Name}}"),
      on(node).ok("network", "ls", "--filter", "driver=overlay", "--format", "{{.ID}} {{.Name}}"),
      on(node).ok("node", "inspect", "node1", "node2", "node3", "--format", "{{.ID}} {{.Spec.Labels}}"),
    ]);

  /** Creates a secret, a node label, a network, and a service with this number of replicas. */
  async function createObjects(replicas: number): Promise<void> {
    await loadTestImages(fixture.lab);
    const cli = on("node1");
    assert.equal((await cli.run(["secret", "create", "token", "-"], { input: "open-sesame" })).code, 0);
    await cli.ok("node", "update", "--label-add", "zone=a", "node1");
    const options = [
      "--replicas",
      String(replicas),
      "-p",
      "8080:8080",
      "--secret",
      "token",
      "--network",
      "app",
      "-e",
      "TASK={{.Task.Name}}",
    ];
    await cli.ok("network", "create", "-d", "overlay", "app");
    await cli.ok("service", "create", "-d", "--name", "web", ...options, "whoami");
    await until(
      "all replicas",
      async () => (await runningTasks(fixture.lab, "node1", "web")).length === replicas,
    );
  }

  /** Enables autolock and writes the backup `locked`; returns the unlock key. */
  async function backUpLocked(): Promise<string> {
    await on("node1").ok("swarm", "update", "--autolock=true");
    const key = await on("node1").ok("swarm", "unlock-key", "-q");
    assert.match(await creel(fixture.lab, "node2").ok("cluster", "backup", file("locked")), /encrypted/);
    return key;
  }

  beforeEach(async () => {
    for (const name of ["plain", "locked"]) rmSync(file(name), { force: true });
    await leaveCluster(fixture.lab);
    await createCluster(fixture.lab, { node2: "manager", node3: "worker" });
  });

  it("is a private file, encrypted if the managers are locked [long]", async () => {
    assert.equal(await creel(fixture.lab, "node2").ok("cluster", "backup", file("plain")), file("plain"));
    assert.equal(statSync(file("plain")).mode & 0o777, 0o600);
    await backUpLocked();
    assert.match(
      (await creel(fixture.lab, "node3").fails("cluster", "backup", file("none"))).stderr,
      /not a swarm manager|Worker nodes can't be used/,
    );
    assert.throws(() => statSync(file("none")));
  });

  it("a file that cannot be restored changes nothing [long]", async () => {
    await createObjects(0);
    await creel(fixture.lab, "node2").ok("cluster", "backup", file("plain"));
    const key = await backUpLocked();
    const before = await about("node1");
    assert.match((await restore(file("plain"))).stderr, /already part of a swarm/);
    assert.deepEqual(await about("node1"), before);
    await leaveCluster(fixture.lab);

    const plain = readFileSync(file("plain"));
    const start = plain.indexOf("\n") + 1;
    const head = plain.subarray(0, start).toString();
    const changed = Buffer.from(plain);
    changed[start + 100]! ^= 1;
    const bad: [string | Buffer, RegExp][] = [
      [plain.subarray(0, -100), /truncated: 100 of \d+ bytes are missing/],
      [changed, /the backup is damaged/],
      [head.replace('"creel-backup":1', '"creel-backup":7'), /newer version of Creel \(format 7/],
      ["", /this is not a backup/],
      [Buffer.alloc(10_000, 7), /this is not a backup/],
    ];
    for (const [content, message] of bad) {
      writeFileSync(file("bad"), content);
      assert.match((await restore(file("bad"))).stderr, message);
    }
    assert.match((await restore(file("locked"), "SWMKEY-1-x\n")).stderr, /invalid unlock key/);
    assert.match((await restore(file("locked"), `SWMKEY-1-${"a".repeat(43)}\n`)).stderr, /invalid key/);
    assert.match((await restore(file("missing"))).stderr, /cannot read .*missing/);
    assert.equal(await on("node1").ok("info", "--format", "{{.Swarm.LocalNodeState}}"), "inactive");
    const valid = await restore(file("locked"), `${key}\n`);
    assert.equal(valid.code, 0, valid.stderr);
  });

  it("a new machine becomes the manager, the workers find it, and the old join token still works [main]", async () => {
    await createObjects(4);
    const token = await on("node1").ok("swarm", "join-token", "-q", "manager");
    const key = await backUpLocked();
    const containers = await processIds(fixture.lab, "node3");
    await fixture.lab.kill("node2");
    await replace("node1");

    const result = await restore(file("locked"), `${key}\n`);
    assert.equal(result.code, 0, result.stderr);
    const nodes = () => nodesBy(fixture.lab, "node1");
    await until("node3 is back", async () => (await nodes()).get("node3")?.Status.State === "ready");
    const [services, secrets, networks, labels] = await about("node1");
    assert.match(services, /^\w+ web whoami:latest \*:8080->8080\/tcp$/);
    assert.match(secrets, /^\w+ token$/);
    assert.match(networks, /^\w+ app$/m);
    assert.match(labels, /^\w+ map\[zone:a\]\n/);
    await until(
      "all replicas",
      async () => (await on("node1").ok("service", "ls", "--format", "{{.Replicas}}")) === "4/4",
    );
    const after = await processIds(fixture.lab, "node3");
    for (const [name, pid] of containers) assert.equal(after.get(name), pid, `${name} was restarted`);
    assert.match((await requestWhoami(fixture.lab.node("node1").address, 8080)).task ?? "", /^web\./);
    assert.equal(await on("node1").ok("swarm", "unlock-key", "-q"), key);
    await assertManagerJoins(token);
  });

  async function assertManagerJoins(token: string): Promise<void> {
    const manager = `${fixture.lab.node("node1").address}:2377`;
    await replace("node2");
    await on("node2").ok("swarm", "join", "--token", token, manager);
    await until("another manager", async () => {
      const list = await on("node1").ok("node", "ls", "--format", "{{.Hostname}} {{.ManagerStatus}}");
      return list.includes("node2 Reachable");
    });
  }
});
