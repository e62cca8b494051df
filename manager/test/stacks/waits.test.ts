import assert from "node:assert/strict";
import { TaskState, type TaskStatus } from "@creel/shared/gen/cluster/v1/objects.ts";
import { hasEnded } from "@creel/shared/kinds/deployment";
import { isWanted, type TaskRecord } from "../../src/state/store/mod.ts";
import { service } from "./cluster.ts";
import { ProbedCluster, site } from "./probed-cluster.ts";

const TWO = { mode: { $case: "replicated", value: { replicas: 2 } } } as const;
const shop = (version: number, container = {}) => [
  site("web", `web:${version}`, { ...TWO, container }),
  service("jobs", `jobs:${version}`, { container }),
];

describe("the end of a probation", () => {
  for (const probation of [5_000, 5_250, 5_500, 5_750, 20_000])
    it(`is checked without delay, and with a pause between loads, after ${probation} ms`, async () => {
      const sim = new ProbedCluster(shop(1));
      await sim.beginProbation(shop(2), { probation });
      const until = sim.last.probationUntil;
      const loads: { task: string; at: number }[] = [];
      sim.respond = (_image, _check, { id }) => {
        loads.push({ task: id, at: sim.now });
        return 200;
      };
      assert.equal((await sim.finish()).state, "completed");
      for (const { id } of sim.running("web")) {
        const times = loads.filter(({ task }) => task === id).map(({ at }) => at);
        const late = times.at(-1)! - until;
        // the simulation advances by 250 ms
        assert.ok(late >= 0 && late <= 500, `the final check is ${late} ms late`);
        for (const [i, at] of times.slice(1).entries()) assert.ok(at - times[i]! >= 1_000, times.join());
      }
    });

  it("finds an error that begins in the last moment", async () => {
    const sim = new ProbedCluster(shop(1));
    await sim.beginProbation(shop(2));
    const until = sim.last.probationUntil;
    sim.respond = (image) => (image === "web:2" && sim.now >= until ? 500 : 200);
    assert.equal((await sim.finish()).state, "failed");
    assert.equal(sim.serving(), "web:1");
  });

  for (const [probation, wasOutOfRotation] of [
    [5_000, true],
    [0, undefined],
  ] as const)
    it(`after ${probation} ms tells the nodes ${wasOutOfRotation ? "that the old web tasks had no traffic" : "to drain the old tasks"}`, async () => {
      const sim = new ProbedCluster(shop(1));
      const old = [...sim.running("web"), ...sim.running("jobs")];
      await sim.deploy(shop(2), { probation });
      assert.deepEqual(
        old.map(({ id }) => sim.view.record(id)?.stoppedBy?.wasOutOfRotation),
        [wasOutOfRotation, wasOutOfRotation, undefined],
      );
    });
});

/** Its tasks exit with `exitCode`, `stopMs` after they are told to stop. */
class SlowToStop extends ProbedCluster {
  stopMs = 0;
  exitCode = 0;

  protected override advance(task: TaskRecord): TaskStatus | undefined {
    const status = super.advance(task);
    if (isWanted(task) || status?.state !== TaskState.TASK_STATE_SHUTDOWN) return status;
    return this.now < task.stoppedBy!.at + this.stopMs ? undefined : { ...status, exitCode: this.exitCode };
  }
}

describe("old tasks that had to be killed", () => {
  async function warningsOf(
    before: object,
    after: object,
    exitCode = 137,
    stopMs = 10_000,
  ): Promise<string[]> {
    const sim = Object.assign(new SlowToStop(shop(1, before)), { stopMs, exitCode });
    sim.start(shop(2, after));
    await sim.probeUntil(() => hasEnded(sim.last));
    assert.equal(sim.last.state, "completed");
    return sim.last.warnings;
  }

  it("are named once, with the time that they took and the remedy", async () => {
    const [note = "", ...others] = await warningsOf({}, {});
    assert.match(note, /^Old containers of s_\w+, s_\w+ were killed .* cost 20s\. Set init: true/);
    assert.deepEqual(others, []);
  });

  it("do not ask for init: true if it is set", async () => {
    assert.match((await warningsOf({}, { init: true })).join(), /cost 20s$/);
    assert.match(
      (await warningsOf({ init: true }, { init: true })).join(),
      /cost 20s\. With init: true, check/,
    );
  });

  it("are not those that exited in time, or are meant to be killed", async () => {
    assert.deepEqual(await warningsOf({}, {}, 0), []);
    assert.deepEqual(await warningsOf({}, {}, 137, 2_000), []);
    assert.deepEqual(await warningsOf({ stopSignal: "SIGKILL" }, {}), []);
    assert.deepEqual(await warningsOf({ stopGracePeriodNanos: 0 }, {}, 137, 500), []);
  });
});
