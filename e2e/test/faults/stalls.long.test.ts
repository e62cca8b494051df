import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { creel } from "../../src/cli.ts";
import { pidOf, timed } from "../../src/faults.ts";
import { useLab } from "../../src/fixture.ts";
import { until } from "../../src/wait.ts";

const [LEADER, WORKER] = ["node1", "node2"];

describe("a worker's session when creeld stalls", () => {
  const fixture = useLab({ nodes: 2, managers: 1 });
  const count = (message: string) =>
    readFileSync(join(fixture.lab.dir, WORKER, "creeld.log"), "utf8").split(message).length - 1;
  const ends = () => count("session with the manager ended");

  function shell(node: string, script: string): void {
    const pid = String(pidOf(fixture.lab, node, "creeld"));
    assert.equal(fixture.lab.exec(node, ["sh", "-c", script, "sh", pid]).code, 0);
  }
  const setHeartbeat = async (period: string) => {
    await creel(fixture.lab).ok("swarm", "update", "--dispatcher-heartbeat", period);
    await delay(2_000);
  };

  it("survives a stall of the worker that is longer than its timeout for the leader's reply", async () => {
    await setHeartbeat("6s");
    const before = ends();
    shell(WORKER, "kill -STOP $1; sleep 10; kill -CONT $1");
    await delay(5_000);
    assert.equal(ends(), before);
  });

  it("survives a stall of the worker while a keepalive ping is in flight", async () => {
    await setHeartbeat("60s");
    const before = ends();
    shell(LEADER, "kill -STOP $1; sleep 2.1");
    shell(WORKER, "kill -STOP $1");
    shell(LEADER, "kill -CONT $1");
    shell(WORKER, "sleep 6; kill -CONT $1");
    await delay(8_000);
    assert.equal(ends(), before);
  });

  it("ends within seconds if the leader hangs, however long the heartbeat period is", async () => {
    await setHeartbeat("50s");
    const [before, opened] = [ends(), count("session with the leader established")];
    shell(LEADER, "kill -STOP $1");
    const took = await timed(() => until("the session's end", async () => ends() > before));
    shell(LEADER, "kill -CONT $1");
    assert.ok(took < 8_000, `${took} ms`);
    await until("a new session", async () => count("session with the leader established") > opened);
  });
});
