import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "../../../tools/src/root.ts";
import { creel, docker } from "../../src/clients/cli.ts";
import { setClock } from "../../src/faults/clock.ts";
import { nodesReady } from "../../src/lab/cluster-setup.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { eventually, until } from "../../src/wait.ts";

describe("a cluster whose certificates have expired", () => {
  const fixture = useLab({ nodes: 3, managers: 2, installation: root });
  const on = (node: string) => docker(fixture.lab, node);
  const info = (node: string, field: string) => on(node).ok("info", "--format", `{{.Swarm.${field}}}`);
  const says = (node: string, text: RegExp) =>
    eventually(`${node} says ${text}`, async () => assert.match(await info(node, "Error"), text));
  const connected = (node: string) =>
    until(
      `${node} is connected`,
      async () => (await info(node, "Error")) === "" && (await info(node, "LocalNodeState")) === "active",
    );

  it("comes back by itself after 100 days; an old copy of a node needs a join token, and a removed node stays out", async () => {
    const { lab } = fixture;
    const identityFile = join(lab.dir, "node3/data/swarm/identity.json");
    const oldIdentity = readFileSync(identityFile);
    const restoreOldCopy = async () => {
      await lab.kill("node3");
      writeFileSync(identityFile, oldIdentity);
      await lab.restart("node3");
    };
    const id = await info("node3", "NodeID");
    const hasOldIdentity = async () => readFileSync(identityFile).equals(oldIdentity);
    for (const { name } of lab.nodes) await lab.kill(name);
    await Promise.all(lab.nodes.map(({ name }) => setClock(lab, name, "+100d")));
    await until("the worker has a new certificate", async () => !(await hasOldIdentity()));
    await until("all nodes have connected", async () => {
      const since = await on("node1").ok("node", "inspect", "--format", "{{.UpdatedAt}}", id);
      return Date.parse(since.slice(0, 10)) > Date.now() && (await info("node3", "Error")) === "";
    });
    await nodesReady(lab);
    await on("node2").ok("node", "update", "--label-add", "zone=a", id);

    await restoreOldCopy();
    await says("node3", /expired at .* has used a newer one since .*creel swarm join/);
    const joinWith = (token: string) =>
      on("node3").run(["swarm", "join", "--token", token, lab.node("node1").address]);
    const token = await on("node1").ok("swarm", "join-token", "-q", "worker");
    const wrong = token.slice(0, -1) + (token.endsWith("a") ? "b" : "a");
    assert.match((await joinWith(wrong)).stderr, /the join token was refused/);
    assert.equal((await joinWith(token)).stderr, "");
    await connected("node3");
    assert.equal(await info("node3", "NodeID"), id);
    assert.equal(await on("node1").ok("node", "inspect", "--format", "{{.Spec.Labels.zone}}", id), "a");

    await on("node1").ok("node", "rm", "--force", id);
    await restoreOldCopy();
    await says("node3", /was removed from the cluster/);
    assert.match((await joinWith(token)).stderr, /was removed from the cluster/);
  });
});

describe("a locked manager that is left alone, with an expired certificate", () => {
  const fixture = useLab({ nodes: 3, managers: 2, installation: root });

  it("makes a new cluster of its state, which the worker finds; doctor names a clock that is ahead", async () => {
    const { lab } = fixture;
    const cli = docker(lab);
    await cli.ok("swarm", "update", "--autolock=true");
    const key = await cli.ok("swarm", "unlock-key", "-q");
    await cli.ok("network", "create", "-d", "overlay", "kept");
    await setClock(lab, "node3", "+30");
    await until("doctor names the clock", async () =>
      /node3.* (29|30|31) s ahead of this manager/.test(
        (await creel(lab).run(["doctor", "--cluster"])).stdout,
      ),
    );

    for (const { name } of lab.nodes) await lab.kill(name);
    await Promise.all(["node1", "node3"].map((name) => setClock(lab, name, "+100d")));
    assert.equal((await cli.run(["swarm", "unlock"], { input: `${key}\n` })).stderr, "");
    await cli.ok("swarm", "init", "--force-new-cluster", "--advertise-addr", lab.node("node1").address);
    await cli.ok("network", "inspect", "kept");
    await until("the worker has connected", async () => {
      const since = await cli.ok("node", "inspect", "--format", "{{.UpdatedAt}} {{.Status.State}}", "node3");
      return Date.parse(since.slice(0, 10)) > Date.now() && since.endsWith("ready");
    });
  });
});
