import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { creel, docker } from "../../src/clients/cli.ts";
import { killProgram, nodesBy, processIds, runningTasks } from "../../src/faults/faults.ts";
import { loadTestImages } from "../../src/images/images.ts";
import { createCluster, leaveCluster } from "../../src/lab/cluster-setup.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { until } from "../../src/wait.ts";

const KEY = /SWMKEY-1-[A-Za-z0-9+/]{43}/;
const MANAGERS = ["node1", "node2", "node3"];
const ROLES = { node2: "manager", node3: "manager", node4: "worker" } as const;

describe("autolock, and loss of the quorum", () => {
  const fixture = useLab({ nodes: 4, join: false });
  const on = (node: string) => docker(fixture.lab, node);
  const state = (node: string) => on(node).ok("info", "--format", "{{.Swarm.LocalNodeState}}");
  const unlock = (node: string, key: string) => on(node).run(["swarm", "unlock"], { input: `${key}\n` });

  const identity = (node: string) =>
    readFileSync(join(fixture.lab.dir, node, "data/swarm/identity.json"), "utf8");

  /** The content of all files in the node's swarm directory, as one string. */
  function disk(node: string): string {
    const dir = join(fixture.lab.dir, node, "data/swarm");
    const files = readdirSync(dir, { recursive: true, withFileTypes: true }).filter((each) => each.isFile());
    const texts = files.map(({ parentPath, name }) => {
      try {
        return readFileSync(join(parentPath, name), "latin1");
      } catch {
        // it was renamed or removed meanwhile
        return "";
      }
    });
    return texts.join("\n");
  }

  /** Kills creeld; the lab's supervisor starts another. */
  async function restart(node: string): Promise<void> {
    await killProgram(fixture.lab, node, "creeld");
  }

  /** The unencrypted Raft and TLS keys of a node. */
  function keysOf(node: string): string[] {
    const { keys } = JSON.parse(identity(node)) as { keys: { tls: string; raft: string } };
    return [keys.raft, keys.tls.split("\n")[1]!];
  }

  async function enableAutolock(): Promise<void> {
    await on("node1").ok("swarm", "update", "--autolock=true");
    await until("the managers have encrypted their keys", async () =>
      MANAGERS.every((node) => !identity(node).includes("PRIVATE KEY")),
    );
  }

  async function createWeb(): Promise<void> {
    await on("node1").ok("service", "create", "-d", "--name", "web", "--replicas", "4", "whoami");
    await until("four replicas", async () => (await runningTasks(fixture.lab, "node1", "web")).length === 4);
  }

  before(() => loadTestImages(fixture.lab));
  beforeEach(() => leaveCluster(fixture.lab));

  it("managers have no unlock key by default [long]", async () => {
    await createCluster(fixture.lab);
    assert.match((await unlock("node1", "SWMKEY-1-x")).stderr, /swarm is not locked/);
    assert.match((await on("node1").fails("swarm", "unlock-key")).stderr, /no unlock key is set/i);
    assert.match(
      (await on("node1").fails("swarm", "unlock-key", "--rotate")).stderr,
      /cannot rotate because autolock is not turned on/,
    );
    for (const key of keysOf("node1"))
      assert.ok(disk("node1").includes(key), "the search finds what is there");
  });

  it("autolock encrypts the keys of managers, but not of workers [long]", async () => {
    await createCluster(fixture.lab, ROLES);
    const keys = ["node1", "node2"].flatMap(keysOf);
    const said = await on("node2").ok("swarm", "update", "--autolock=true");
    const [key] = KEY.exec(said)!;
    assert.equal(await on("node1").ok("swarm", "unlock-key", "-q"), key);
    await until("all keys are encrypted", async () =>
      MANAGERS.every((node) => {
        const text = disk(node);
        return [...keys, key, "PRIVATE KEY"].every((secret) => !text.includes(secret));
      }),
    );
    assert.match(disk("node4"), /PRIVATE KEY/);
  });

  it("a restarted manager stays locked until it is unlocked, while containers keep running", async () => {
    await createCluster(fixture.lab, ROLES);
    // A locked node sends no heartbeats, and must keep its task however long the commands below take.
    await on("node1").ok("swarm", "update", "--dispatcher-heartbeat", "2m");
    await createWeb();
    await enableAutolock();
    const before = await processIds(fixture.lab, "node2");
    assert.ok(before.size > 0);
    await restart("node2");
    assert.equal(await state("node2"), "locked");
    for (const words of [
      ["node", "ls"],
      ["swarm", "unlock-key"],
      ["service", "ls"],
      ["swarm", "ca"],
    ]) {
      assert.match((await on("node2").fails(...words)).stderr, /Swarm is encrypted and needs to be unlocked/);
    }
    assert.match(
      (await on("node2").fails("swarm", "init", "--force-new-cluster")).stderr,
      /Swarm is encrypted and needs to be unlocked/,
    );
    assert.match((await on("node2").fails("swarm", "leave")).stderr, /Swarm is encrypted and locked/);
    assert.match((await unlock("node2", "nonsense")).stderr, /invalid unlock key/);
    assert.match(
      (await unlock("node2", `SWMKEY-1-${"a".repeat(43)}`)).stderr,
      /swarm could not be unlocked: invalid key provided/,
    );
    assert.deepEqual(await processIds(fixture.lab, "node2"), before);
    const key = await on("node1").ok("swarm", "unlock-key", "-q");
    assert.equal((await unlock("node2", key)).code, 0);
    await on("node2").ok("node", "ls");
    assert.deepEqual(await processIds(fixture.lab, "node2"), before);
  });

  it("the unlock key can be rotated, and autolock disabled [long]", async () => {
    await createCluster(fixture.lab, ROLES);
    await enableAutolock();
    const old = await on("node1").ok("swarm", "unlock-key", "-q");
    const sealed = identity("node2");
    const [key] = KEY.exec(await on("node1").ok("swarm", "unlock-key", "--rotate"))!;
    assert.notEqual(key, old);
    await until("node2 has encrypted its keys again", async () => identity("node2") !== sealed);
    await restart("node2");
    assert.match((await unlock("node2", old)).stderr, /invalid key provided/);
    const words = creel(fixture.lab, "node2");
    assert.equal((await words.run(["swarm", "unlock"], { input: `${key}\n` })).code, 0);
    assert.equal(await words.ok("swarm", "unlock-key", "-q"), key);

    await on("node1").ok("node", "promote", "node4");
    await until("a new manager encrypts its keys", async () => !disk("node4").includes("PRIVATE KEY"));
    await on("node1").ok("node", "demote", "node4");
    await until("a worker does not", async () => disk("node4").includes("PRIVATE KEY"));
    await on("node1").ok("swarm", "update", "--autolock=false");
    await until("keys in the clear", async () =>
      ["node1", "node2"].every((node) => disk(node).includes("PRIVATE KEY")),
    );
    await restart("node2");
    await until("node2 is back", async () => (await state("node2")) === "active");
  });

  it("a manager without a quorum prunes its own networks [long]", async () => {
    await createCluster(fixture.lab, ROLES);
    await on("node2").ok("network", "create", "-d", "overlay", "shared");
    await on("node2").ok("network", "create", "own");
    await Promise.all([fixture.lab.kill("node1"), fixture.lab.kill("node3")]);
    assert.equal(await on("node2").ok("network", "prune", "-f"), "Deleted Networks:\nown");
  });

  it("--force-new-cluster keeps the cluster's state when the other managers are lost [long]", async () => {
    await createCluster(fixture.lab, ROLES);
    await createWeb();
    await on("node1").ok("node", "update", "--label-add", "zone=a", "node4");
    const services = await on("node2").ok("service", "ls", "--format", "{{.ID}} {{.Name}}");
    const before = await processIds(fixture.lab, "node4");
    assert.match(
      (await on("node4").fails("swarm", "init", "--force-new-cluster")).stderr,
      /Worker nodes can't be used/,
    );
    await Promise.all([fixture.lab.kill("node1"), fixture.lab.kill("node3")]);
    const to = fixture.lab.node("node2").address;
    assert.match(
      await on("node2").ok("swarm", "init", "--force-new-cluster", "--advertise-addr", to),
      /Swarm initialized/,
    );
    assert.equal(await on("node2").ok("service", "ls", "--format", "{{.ID}} {{.Name}}"), services);
    assert.equal(await on("node2").ok("node", "inspect", "node4", "--format", "{{.Spec.Labels.zone}}"), "a");
    await until("the lost manager is demoted", async () => {
      const lost = (await nodesBy(fixture.lab, "node2")).get("node1");
      return lost?.Spec.Role === "worker" && !lost.ManagerStatus;
    });
    await on("node2").ok("service", "scale", "-d", "web=2");
    await until("two replicas", async () => (await runningTasks(fixture.lab, "node2", "web")).length === 2);
    const after = await processIds(fixture.lab, "node4");
    const kept = [...before].filter(([name, pid]) => after.get(name) === pid);
    assert.ok(kept.length > 0, "node4's tasks have stayed");

    await fixture.lab.restart("node1");
    await until("node1 is a worker of the new cluster", async () => {
      const info = await on("node1").ok(
        "info",
        "--format",
        "{{.Swarm.LocalNodeState}} {{.Swarm.ControlAvailable}}",
      );
      const node = (await nodesBy(fixture.lab, "node2")).get("node1");
      return info === "active false" && node?.Status.State === "ready";
    });
    await on("node2").ok("node", "promote", "node1");
    await until(
      "node1 is a manager again",
      async () =>
        (await nodesBy(fixture.lab, "node2")).get("node1")?.ManagerStatus?.Reachability === "reachable",
    );
  });
});
