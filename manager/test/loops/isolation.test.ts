import assert from "node:assert/strict";
import { createLogger } from "@creel/shared";
import { FEATURES } from "../../src/all-features.ts";
import { why } from "../../src/diagnostics/why/why.ts";
import { allLoops } from "../../src/leader/all-loops.ts";
import { FailureTracker, isolateLoops } from "../../src/orchestration/loops/isolation.ts";
import type { NamedLoop } from "../../src/orchestration/loops/mod.ts";
import { Sim } from "../support/sim.ts";
import { aServiceSpec } from "../support/specs.ts";

describe("a loop that throws", () => {
  /** A cluster with a service of two replicas, whose loop `name` throws while `bug.active`. */
  function withBugIn(name: string) {
    const bug = { active: true, calls: 0 };
    const broken = (loop: NamedLoop): NamedLoop => ({
      name,
      run: (...args) => {
        if (!bug.active) return loop.run(...args);
        bug.calls++;
        throw new TypeError("a bug");
      },
    });
    const create = () => allLoops(FEATURES).map((loop) => (loop.name === name ? broken(loop) : loop));
    const sim = new Sim(1, () => isolateLoops(create, new FailureTracker(createLogger("fatal"))));
    sim.cluster();
    sim.nodes("a");
    sim.service("web", aServiceSpec("web", 2));
    sim.run(60_000);
    return { sim, bug };
  }

  it("does not stop the other loops, and is retried with backoff", () => {
    const { sim, bug } = withBugIn("reaper");
    sim.fail(sim.live("web")[0]!.id);
    sim.run(20_000);
    assert.equal(sim.live("web").length, 2);
    assert.ok(bug.calls > 5 && bug.calls < 20, `${bug.calls} calls`);
  });

  it("is reported by creel why, and catches up when it recovers", () => {
    const { sim, bug } = withBugIn("scheduler");
    const [cause] = why({ view: sim.view, now: sim.now, sources: FEATURES }, "service", "web").causes;
    assert.equal(cause?.code, "loop-failed");
    assert.match(cause.text, /scheduler loop is failing.*: a bug/);
    assert.equal(sim.live("web").length, 0);
    bug.active = false;
    sim.run(20_000);
    assert.equal(sim.live("web").length, 2);
    assert.deepEqual(sim.view.cluster().failingLoops, []);
  });
});
