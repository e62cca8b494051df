import assert from "node:assert/strict";
import { createLogger } from "@creel/shared";
import { Assignments } from "@creel/shared/gen/cluster/v1/dispatcher.ts";
import { Container } from "@creel/shared/gen/engine/v1/container.ts";
import { CHECK_FAILURES } from "@creel/shared/members";
import { AssignedBalancers } from "../src/balancers.ts";
import { Fence } from "../src/fence.ts";
import { EngineCalls } from "../src/tasks/engine-calls.ts";
import { watchMember } from "../src/tasks/member-check.ts";
import { SimulatedEngine } from "./simulated-engine.ts";
import { steppedClock } from "./stepped-clock.ts";

const logger = createLogger("fatal");
const { signal } = new AbortController();

describe("the check of a member", () => {
  function watch() {
    const { clock, pass } = steppedClock();
    const engine = new SimulatedEngine();
    const told: number[] = [];
    const env = { engine, clock, logger, signal, calls: new EngineCalls({ clock, logger, signal }) };
    void watchMember(env, "c", ["true"], signal, (exit) => told.push(exit));
    return { engine, told, pass };
  }

  it("reports a change within a second, and nothing while the engine restarts", async () => {
    const { engine, told, pass } = watch();
    await pass(1_000);
    engine.away = true;
    await pass(20_000);
    assert.deepEqual(new Set(told), new Set([0]));
    engine.exec = async () => ({ exitCode: 22, output: "" });
    await pass(1_000);
    assert.equal(told.at(-1), 22);
  });

  it("reports that it cannot be started, unless the container is paused", async () => {
    const { engine, told, pass } = watch();
    engine.records.set("c", Container.fromPartial({ state: { status: "paused" } }));
    engine.exec = () => Promise.reject(new Error("refused"));
    await pass(3_000);
    assert.deepEqual(new Set(told), new Set([0]));
    engine.records.set("c", Container.fromPartial({ state: { status: "running" } }));
    await pass(1_000);
    assert.equal(told.at(-1), CHECK_FAILURES.notStarted);
  });

  it("fails when it hangs, and does not pile up", async () => {
    const { engine, told, pass } = watch();
    let started = 0;
    engine.exec = (_id, _hook, givenUp) => {
      started++;
      return new Promise((_, reject) => givenUp.addEventListener("abort", () => reject(givenUp.reason)));
    };
    await pass(6_000);
    assert.equal(told.at(-1), CHECK_FAILURES.timeout);
    await pass(600_000);
    assert.ok(started > 1 && started < 10, `${started} were started`);
  });
});

describe("a node that may be partitioned", () => {
  const everything = (managers: string[]) =>
    Assignments.fromPartial({
      full: true,
      primaries: { managers, services: [{ serviceId: "db", nodes: ["a", "b", "c"] }] },
      endpoints: [
        {
          networkId: "net",
          full: true,
          set: ["db", "web"].map((id) => ({ id, backends: [{ address: "10.0.0.3" }] })),
        },
      ],
      routing: {
        set: { db: { kind: { $case: "backends", value: { serviceId: "db", tasks: [{ id: "t" }] } } } },
      },
    });

  function setUp(managers: string[], silent: string[]) {
    const { clock, pass } = steppedClock();
    const done: string[] = [];
    const session = { connected: true, reconnect: () => void done.push("reconnect") };
    const balancers = new AssignedBalancers();
    balancers.complete(everything(managers));
    const fence = new Fence({
      balancers,
      engine: {
        silentNodes: async () => silent,
        applyEndpoints: async ({ set }) =>
          void done.push(`${set[0]?.id}: ${set[0]?.backends.length} backends`),
      },
      proxy: {
        update({ set }) {
          const { kind } = set.db ?? {};
          done.push(`route: ${kind?.$case === "backends" && kind.value.tasks.length} tasks`);
        },
      },
      session,
      clock,
      logger,
      signal,
    });
    fence.assigned(everything(managers));
    return { fence, session, done, pass };
  }
  const CLOSED = ["route: 0 tasks", "db: 0 backends", "reconnect"];

  it("fences the primary's address and routes once, and requests full assignments", async () => {
    const { done, pass } = setUp(["a", "b", "c"], ["b", "c"]);
    await pass(10_000);
    assert.deepEqual(done, CLOSED);
  });

  it("does not fence while it reaches most managers, or most members", async () => {
    for (const { done, pass } of [setUp(["a", "m", "n"], ["b", "c"]), setUp(["c"], ["c"])]) {
      await pass(10_000);
      assert.deepEqual(done, []);
    }
  });

  it("trusts a working session despite failing pings, until the session ends", async () => {
    const { fence, session, done, pass } = setUp(["a", "b", "c"], ["b", "c"]);
    await pass(2_000);
    fence.assigned(everything(["a", "b", "c"]));
    await pass(10_000);
    assert.deepEqual(done, CLOSED);
    session.connected = false;
    await pass(2_000);
    assert.deepEqual(done, [...CLOSED, ...CLOSED]);
  });
});
