import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { creel } from "../../src/clients/cli.ts";
import { anotherLeader, killProgram, leader, Traffic } from "../../src/faults/faults.ts";
import { suspend } from "../../src/faults/partial-faults.ts";
import { loadTestImages } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { until } from "../../src/wait.ts";

const PORT = 8080;
const LATE_MS = 4_000;

describe("an update, while a node learns of it late", () => {
  const fixture = useLab({ nodes: 5, managers: 3 });
  const run = (line: string) => creel(fixture.lab, "node1").ok(...line.split(" "));
  const containers = async () => (await fixture.lab.rest("node4").get<unknown[]>("/containers/json")).length;

  before(async () => {
    takeOffline(fixture.lab);
    await loadTestImages(fixture.lab);
    await run("swarm update --dispatcher-heartbeat 10s");
    const flags = `--constraint node.hostname==node4 --update-order start-first -p ${PORT}:8080`;
    await run(`service create -q --name web ${flags} whoami`);
  });

  /** Visitors connect through node5, whose creeld is suspended; the tasks are on node4. */
  async function update(meanwhile: () => Promise<unknown>): Promise<void> {
    const old = (await run("service ps -q --no-trunc -f desired-state=running web")).trim();
    const task = () => fixture.lab.rest("node1").get<{ DesiredState: string }>(`/tasks/${old}`);
    const traffic = new Traffic([fixture.lab.node("node5")], PORT);
    const resume = suspend(fixture.lab, "node5", "creeld");
    try {
      await run("service update -d --force web");
      await until("the replacement", async () => (await task()).DesiredState === "shutdown");
      await meanwhile();
      await sleep(LATE_MS);
      await resume();
      await until("the old task's end", async () => (await containers()) === 1);
    } finally {
      await resume();
      await traffic.stop();
    }
    assert.deepEqual(traffic.failures.slice(0, 3), []);
  }

  it("loses no request", () => update(async () => {}));

  it("loses none if the tasks' node connects anew", () =>
    update(() => killProgram(fixture.lab, "node4", "creeld")));

  it("loses none if the leader changes", () =>
    update(async () => {
      const { lab } = fixture;
      const old = (await leader(lab, "node1"))!;
      await lab.kill(old);
      await anotherLeader(lab, old === "node1" ? "node2" : "node1", old);
      await lab.restart(old);
    }));

  it("loses none if it stops one of several replicas first", async () => {
    await run("service update -q --replicas 2 --update-order stop-first --update-delay 10s web");
    const traffic = new Traffic([fixture.lab.node("node5")], PORT);
    const resume = suspend(fixture.lab, "node5", "creeld");
    try {
      await run("service update -d --force web");
      await sleep(2 * LATE_MS);
      await resume();
      const state = () => run("service inspect -f {{.UpdateStatus.State}} web");
      await until("the update's end", async () => (await state()).trim() === "completed");
    } finally {
      await resume();
      await traffic.stop();
    }
    assert.deepEqual(traffic.failures.slice(0, 3), []);
  });
});
