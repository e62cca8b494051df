import assert from "node:assert/strict";
import { setImmediate } from "node:timers/promises";
import { withTimeout } from "@creel/shared";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import { FEATURES } from "../src/all-features.ts";
import { allLoops } from "../src/leader/all-loops.ts";
import { Orchestrator, type OrchestratorOptions } from "../src/leader/orchestrator.ts";
import { HandClock } from "./support/hand-clock.ts";
import { Sim } from "./support/sim.ts";
import { aServiceSpec } from "./support/specs.ts";

const TIMEOUT_MS = 1_000;

/** A leader that has yet to create the task of a service. Its proposals commit, in order, only during `commit`. */
function slowLeader() {
  const [sim, clock] = [new Sim(), new HandClock()];
  clock.jump(sim.now);
  sim.nodes("a");
  sim.service("w", aServiceSpec("w", 1));
  const log: (() => void)[] = [];
  const propose = (actions: Action[]) => {
    const applied = new Promise((resolve) => log.push(() => resolve(sim.apply(...actions))));
    return withTimeout(clock, TIMEOUT_MS, "a majority", applied);
  };
  const time = { hasJumped: false };
  const orchestrator = new Orchestrator({
    replica: { view: () => sim.view, propose },
    serializer: { round: (start: () => unknown) => start() },
    createLoops: () => allLoops(FEATURES),
    createControllers: () => [],
    hasClockJumped: () => time.hasJumped,
    clock,
    random: sim.random,
    logger: { child: () => ({ warn: () => {} }) },
  } as unknown as OrchestratorOptions);
  sim.onApply = (_view, changes) => orchestrator.changed(changes);
  const wait = async (ms: number) => {
    for (let passed = 0; passed < ms; passed += 100) {
      clock.advance(100);
      await setImmediate();
    }
  };
  /** Returns the nodes of the service's tasks. */
  const commit = async () => {
    for (let round = 0; round < 10; round++) {
      for (const apply of log.splice(0)) apply();
      await wait(100);
    }
    return sim.view.recordsOfService("w").map(({ nodeId }) => nodeId);
  };
  orchestrator.start();
  return { orchestrator, time, wait, commit };
}

describe("the orchestrator", () => {
  it("creates a task once if its proposal times out and commits later", async () => {
    const { wait, commit } = slowLeader();
    await wait(4 * TIMEOUT_MS);
    assert.deepEqual(await commit(), ["a"]);
  });

  it("creates a task once if it is restarted while the proposal is under way", async () => {
    const { orchestrator, wait, commit } = slowLeader();
    await wait(100);
    orchestrator.stop();
    orchestrator.start();
    await wait(100);
    assert.deepEqual(await commit(), ["a"]);
  });

  it("decides nothing after a clock jump that has not been handled yet", async () => {
    const { time, commit } = slowLeader();
    time.hasJumped = true;
    assert.deepEqual(await commit(), []);
    time.hasJumped = false;
    assert.deepEqual(await commit(), ["a"]);
  });
});
