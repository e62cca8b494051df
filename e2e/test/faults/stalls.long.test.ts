import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { creel } from "../../src/clients/cli.ts";
import { timed } from "../../src/faults/faults.ts";
import { suspend } from "../../src/faults/partial-faults.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { until } from "../../src/wait.ts";

const [LEADER, WORKER] = ["node1", "node2"];

describe("a worker's session when creeld stalls", () => {
  const fixture = useLab({ nodes: 2, managers: 1 });
  const count = (message: string) =>
    readFileSync(join(fixture.lab.dir, WORKER, "creeld.log"), "utf8").split(message).length - 1;
  const ends = () => count("session with the manager ended");

  const freeze = (node: string) => suspend(fixture.lab, node, "creeld");
  const setHeartbeat = async (period: string) => {
    await creel(fixture.lab).ok("swarm", "update", "--dispatcher-heartbeat", period);
    await delay(2_000);
  };
  /** The worker's overdue timers have fired once it responds to a request. */
  const workerResponds = () => creel(fixture.lab, WORKER).ok("info");

  it("survives a stall of the worker that is longer than its timeout for the leader's reply", async () => {
    await setHeartbeat("6s");
    const before = ends();
    const resume = freeze(WORKER);
    await delay(10_000);
    await resume();
    await workerResponds();
    await delay(5_000);
    assert.equal(ends(), before);
  });

  it("survives a stall of the worker while a keepalive ping is in flight", async () => {
    await setHeartbeat("60s");
    const before = ends();
    const resumeLeader = freeze(LEADER);
    await delay(2_100);
    const resumeWorker = freeze(WORKER);
    await resumeLeader();
    await delay(6_000);
    await resumeWorker();
    await workerResponds();
    await delay(8_000);
    assert.equal(ends(), before);
  });

  it("ends within seconds if the leader hangs, however long the heartbeat period is", async () => {
    await setHeartbeat("50s");
    const [before, opened] = [ends(), count("session with the leader established")];
    const resume = freeze(LEADER);
    const took = await timed(() => until("the session's end", async () => ends() > before));
    await resume();
    assert.ok(took < 8_000, `${took} ms`);
    await until("a new session", async () => count("session with the leader established") > opened);
  });
});
