import assert from "node:assert/strict";
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import { creel } from "../../src/clients/cli.ts";
import { Ledger } from "../../src/database/ledger.ts";
import { clone } from "../../src/faults/clones.ts";
import { nodeState } from "../../src/faults/faults.ts";
import { loadTestImages } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { eventually, until } from "../../src/wait.ts";

const statusOf = async (lab: Lab, node: string) => (await creel(lab, node).run(["status"])).stdout;

/** Waits until `status` names the clone, and returns the arguments of the command that it advises for this choice. */
async function advice(lab: Lab, via: string, node: string, choice: "keep" | "use"): Promise<string[]> {
  const pattern = new RegExp(`to ${choice} the .* run on ${lab.node(node).address}: creel (.*)`);
  const command = await until(
    "status names the clone",
    async () => pattern.exec(await statusOf(lab, via))?.[1],
    60_000,
    1_000,
  );
  return command.split(" ");
}

const allIsWell = (lab: Lab, via: string) =>
  eventually(
    "all is well",
    async () => assert.match(await statusOf(lab, via), /^All is well/),
    120_000,
    1_000,
  );

describe("a clone of a worker with PostgreSQL", () => {
  const fixture = useLab({ nodes: 3, managers: 1 });
  let ledger: Ledger;
  const tasksOn = (node: string) => creel(fixture.lab, node).ok("ps", "-q");
  const hasDatabase = async (node: string) =>
    (await creel(fixture.lab, node).ok("ps", "-q", "-f", "name=ledger_db")) !== "";

  before(async () => {
    const { lab } = fixture;
    await creel(lab, "node3").ok("swarm", "leave");
    await creel(lab).ok("node", "rm", "--force", "node3");
    await creel(lab).ok("node", "update", "--availability", "pause", "node1");
    ledger = await Ledger.start(lab, [lab.node("node1")]);
    await ledger.verify();
    assert.equal(ledger.home, "node2");
  });
  after(() => ledger?.client.stop());

  it("does not take the database while the node reboots, and can leave", async () => {
    const { lab } = fixture;
    await clone(lab, "node2", "node3");
    const leave = await advice(lab, "node1", "node3", "keep");
    await ledger.client.verify(1);

    await lab.kill("node2");
    await nodeState(lab, "node1", "node2", "down");
    for (const node of ["node1", "node3"]) await lab.restart(node);
    await eventually("the clone refuses to be the node", async () =>
      assert.match(await creel(lab, "node3").ok("info", "-f", "{{.Swarm.Error}}"), /is a clone of node/),
    );
    await nodeState(lab, "node1", "node2", "down");
    assert.equal(await tasksOn("node3"), "");
    await lab.restart("node2");
    await ledger.client.verify(1);
    assert.deepEqual([await hasDatabase("node2"), await tasksOn("node3")], [true, ""]);

    await creel(lab, "node3").ok(...leave);
    assert.doesNotMatch(await statusOf(lab, "node1"), /a clone of/);
    await allIsWell(lab, "node1");
    await ledger.client.verify(1);
  });

  it("takes it by the advised command, and the original stays out", async () => {
    const { lab } = fixture;
    await ledger.client.stop();
    await clone(lab, "node2", "node3");
    const takeOver = await advice(lab, "node1", "node3", "use");
    assert.match((await creel(lab, "node3").fails(...takeOver)).stderr, /shut it down first/);
    await lab.kill("node2");
    await creel(lab, "node3").ok(...takeOver);
    await until("the database runs on the clone", () => hasDatabase("node3"), 120_000, 1_000);
    await allIsWell(lab, "node1");

    await lab.kill("node3");
    await lab.restart("node2");
    await advice(lab, "node1", "node2", "keep");
    assert.equal(await tasksOn("node2"), "");
    await lab.restart("node3");
    await until("the database is back", () => hasDatabase("node3"), 120_000, 1_000);
  });
});

describe("a clone of a single server", () => {
  const fixture = useLab({ nodes: 2, managers: 1, join: false });
  const run = (node: string, line: string) => creel(fixture.lab, node).ok(...line.split(" "));
  const noteOn = (node: string) => existsSync(join(fixture.lab.dir, node, "data/volumes/files/_data/note"));
  const copyNote = () =>
    creel(fixture.lab, "node2").run(["volume", "cp", join(fixture.lab.dir, "note"), "files:/"]);

  before(async () => {
    const { lab } = fixture;
    await loadTestImages(lab);
    await run("node1", `swarm init --advertise-addr ${lab.node("node1").address}`);
    await run("node1", "service create -q --name web --mount source=files,target=/files whoami");
    writeFileSync(join(lab.dir, "note"), "");
  });

  it("does not act on the original, and can become a cluster of its own", async () => {
    const { lab } = fixture;
    await clone(lab, "node1", "node2");
    assert.match((await copyNote()).stderr, /this machine is a clone of node/);
    assert.match((await creel(lab, "node2").fails("swarm", "leave")).stderr, /swarm leave --force/);
    await advice(lab, "node1", "node2", "use");

    await run("node2", "swarm init --force-new-cluster --advertise-addr eth0");
    for (const node of ["node1", "node2"]) await allIsWell(lab, node);
    assert.equal((await copyNote()).code, 0);
    assert.deepEqual([noteOn("node1"), noteOn("node2")], [false, true]);
  });

  it("stops if it has started while the original was off, and takes its place by the advised command", async () => {
    const { lab } = fixture;
    await clone(lab, "node1", "node2", true);
    const takeOver = await advice(lab, "node1", "node2", "use");
    await until("its tasks have stopped", async () => (await run("node2", "ps -q")) === "");
    await lab.kill("node1");
    await creel(lab, "node2").ok(...takeOver);
    await allIsWell(lab, "node2");
  });
});
