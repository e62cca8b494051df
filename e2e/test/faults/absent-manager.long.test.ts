import assert from "node:assert/strict";
import { creel } from "../../src/clients/cli.ts";
import { nodeState, nodesBy } from "../../src/faults/faults.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { until } from "../../src/wait.ts";

describe("a manager that was down while the others were replaced", () => {
  const fixture = useLab({ nodes: 5, join: false });
  const on = (node: string) => creel(fixture.lab, node);

  async function join(node: string, via: string): Promise<void> {
    const token = await on(via).ok("swarm", "join-token", "-q", "manager");
    await on(node).ok("swarm", "join", "--token", token, `${fixture.lab.node(via).address}:2377`);
  }

  it("follows the new leader, and keeps the majority when another is lost", async () => {
    const { lab } = fixture;
    await on("node1").ok("swarm", "init", "--advertise-addr", lab.node("node1").address);
    for (const node of ["node2", "node3"]) await join(node, "node1");
    await lab.kill("node3");
    for (const [old, next] of Object.entries({ node2: "node4", node1: "node5" })) {
      await join(next, old);
      await on(next).ok("node", "demote", old);
      await until(`${old} is a worker`, async () => !(await nodesBy(lab, next)).get(old)?.ManagerStatus);
    }
    await on("node4").ok("network", "create", "-d", "overlay", "meanwhile");
    await lab.restart("node3");
    await nodeState(lab, "node3", "node3", "ready");
    await lab.kill("node4");
    await until("a change is accepted", () =>
      on("node3").ok("node", "update", "--label-add", "a=b", "node3"),
    );
    assert.match(await on("node3").ok("network", "ls"), /meanwhile/);
  });
});
