import assert from "node:assert/strict";
import { root } from "../../../tools/src/root.ts";
import { docker } from "../../src/clients/cli.ts";
import { setClock } from "../../src/faults/clock.ts";
import { nodeState } from "../../src/faults/faults.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { until } from "../../src/wait.ts";

describe("a machine whose clock is off by a day", () => {
  const fixture = useLab({ nodes: 3, managers: 1, join: false, installation: root });
  const on = (node: string) => docker(fixture.lab, node);
  const info = (node: string, field: string) => on(node).ok("info", "--format", `{{.Swarm.${field}}}`);
  let joinCommand: string[];

  before(async () => {
    const { address } = fixture.lab.node("node1");
    await on("node1").ok("swarm", "init", "--advertise-addr", address);
    const token = await on("node1").ok("swarm", "join-token", "-q", "worker");
    joinCommand = ["swarm", "join", "--token", token, address];
  });

  for (const [offset, direction] of [
    ["-1d", "behind"],
    ["+1d", "ahead of"],
  ] as const)
    it(`cannot join if it is ${direction} the manager's`, async () => {
      const nodes = await info("node1", "Nodes");
      await setClock(fixture.lab, "node2", offset);
      const { stderr } = await on("node2").fails(...joinCommand);
      assert.match(stderr, new RegExp(`is 24.0 hours ${direction} that of the manager .*: set both clocks`));
      assert.equal(await info("node2", "LocalNodeState"), "inactive");
      assert.equal(await info("node1", "Nodes"), nodes);
    });

  it("says so if it is a node already, and returns once the clock is set", async () => {
    await on("node3").ok(...joinCommand);
    await setClock(fixture.lab, "node3", "-1d");
    await until("docker info names the cause", async () =>
      /compare the clocks/.test(await info("node3", "Error")),
    );
    await setClock(fixture.lab, "node3", "+0");
    await until("it is connected", async () => (await info("node3", "Error")) === "");
    await nodeState(fixture.lab, "node1", "node3", "ready");
  });
});
