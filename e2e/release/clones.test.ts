import assert from "node:assert/strict";
import { setTimeout as delay } from "node:timers/promises";
import { root } from "../../tools/src/root.ts";
import { creel } from "../src/clients/cli.ts";
import { clone } from "../src/faults/clones.ts";
import { nodeState } from "../src/faults/faults.ts";
import { useLab } from "../src/lab/fixture.ts";
import { until } from "../src/wait.ts";
import { useRelease } from "./releases.ts";

describe("a clone beside a worker and a leader of 0.6.0", function () {
  const previous = useRelease("06f1bdb6");
  this.timeout(1_800_000);
  const fixture = useLab({ nodes: 3, managers: 1, installation: previous });

  it("stays out while the worker is down, until the operator makes it the node", async () => {
    const { lab } = fixture;
    const copy = creel(lab, "node3");
    const nodes = () => creel(lab).ok("node", "ls", "--format", "{{.Hostname}} {{.Status}}");
    await copy.ok("swarm", "leave");
    await creel(lab).ok("node", "rm", "--force", "node3");
    await creel(lab).ok("swarm", "update", "--dispatcher-heartbeat", "1s");
    lab.install("node3", root);
    await clone(lab, "node2", "node3");
    await until("it knows", async () =>
      /is a clone of/.test(await copy.ok("info", "-f", "{{.Swarm.Error}}")),
    );
    assert.match((await copy.fails("node", "set-address", "eth0")).stderr, /already connected/);

    await lab.kill("node2");
    await nodeState(lab, "node1", "node2", "down");
    await lab.restart("node3");
    await delay(10_000);
    assert.match(await nodes(), /^node2 Down$/m);

    await copy.ok("node", "set-address", "eth0");
    await until("it is the node", async () => /^node3 Ready$/m.test(await nodes()));
  });
});
