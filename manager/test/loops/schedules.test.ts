import assert from "node:assert/strict";
import { seededRandom } from "@creel/shared";
import { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { Recovery } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { write } from "@creel/shared/kind";
import { BACKUP_CONFIG_ID, RECOVERIES } from "@creel/shared/kinds/backups";
import { describeJob } from "../../src/features/services/jobs/describe.ts";
import { pauseJob, runJob } from "../../src/features/services/jobs/requests.ts";
import { admit } from "../../src/features/services/policy/admission.ts";
import { isLive, occupiesNode } from "../../src/state/store/mod.ts";
import { Sim } from "../support/sim.ts";
import { aTaskSpec } from "../support/specs.ts";

const [MINUTE, HOUR] = [60_000, 3_600_000];

function spec(schedule: string, options: Record<string, string> = {}, task = aTaskSpec()): ServiceSpec {
  const more = Object.entries(options).map(([name, value]) => [`creel.schedule.${name}`, value]);
  const labels = { "creel.schedule": schedule, ...Object.fromEntries(more) };
  const mode = { $case: "replicatedJob" as const, value: { totalCompletions: 1, maxConcurrent: 1 } };
  return { ...ServiceSpec.fromPartial({ name: "job", labels, mode }), task };
}

function cluster(job: ServiceSpec, from = "2027-01-01T00:00:10Z", seed = 1): Sim {
  const sim = new Sim(seed);
  sim.now = Date.parse(from);
  sim.nodes("n1", "n2");
  sim.short.add("whoami:1");
  sim.service("job", job);
  sim.settle();
  return sim;
}

const endless = (more = {}) => aTaskSpec({ container: { image: "endless:1" }, ...more });
const runs = (sim: Sim) => describeJob(sim.view, sim.view.service("job")!, sim.now).Runs.toReversed();
const results = (sim: Sim) => runs(sim).map(({ Result }) => Result);
const tasks = (sim: Sim) => sim.view.recordsOfService("job");

describe("jobs with a schedule", () => {
  it("run at their times, not when they are created or changed, and keep ten runs", () => {
    const sim = cluster(spec("*/5 * * * *"));
    sim.service("job", spec("*/5 * * * *", {}, aTaskSpec({ forceUpdate: 1 })));
    sim.run(4 * MINUTE);
    assert.equal(tasks(sim).length, 0);
    sim.run(2 * MINUTE);
    assert.deepEqual(
      runs(sim).map((run) => [run.ScheduledAt, run.Result]),
      [["2027-01-01T00:05:00.000Z", "succeeded"]],
    );
    sim.run(2 * HOUR, 5_000);
    assert.deepEqual(results(sim), Array(10).fill("succeeded"));
    for (const { Iteration } of runs(sim))
      assert.ok(tasks(sim).some((task) => task.group.jobIteration === Iteration));
    assert.ok(tasks(sim).length <= 11);
  });

  it("do not repeat runs that the lost cluster may have made after its backup", () => {
    const sim = cluster(spec("0 * * * *", {}, endless()));
    sim.run(HOUR, 5_000);
    sim.now += HOUR;
    const recovery = Recovery.fromPartial({ id: BACKUP_CONFIG_ID, ancestors: [{ until: sim.now }] });
    sim.apply(write([RECOVERIES.put(recovery)]));
    sim.run(MINUTE);
    assert.deepEqual([results(sim), tasks(sim).filter(isLive)], [["replaced", "skipped"], []]);
    sim.run(HOUR, 5_000);
    assert.equal(results(sim).at(-1), "running");
  });

  const request = (sim: Sim) =>
    ({ view: sim.view, clock: { now: () => sim.now } }) as Parameters<typeof runJob>[1];

  it("do not run when their schedule is removed, only on a command or a later change", () => {
    const label = { "creel.schedule": "0 3 * * *" };
    const plain = { ...spec(""), labels: {} };
    const inContainer = { ...plain, task: aTaskSpec({ container: { image: "whoami:1", labels: label } }) };
    for (const before of [{ ...plain, labels: label }, inContainer]) {
      const sim = cluster(before);
      sim.service("job", plain);
      sim.run(MINUTE);
      sim.service("job", { ...plain, labels: { other: "label" } });
      sim.run(MINUTE);
      assert.deepEqual([tasks(sim).length, results(sim)], [0, []]);
      sim.apply(...runJob("job", request(sim)).actions);
      sim.run(MINUTE);
      assert.deepEqual([tasks(sim).length, results(sim)], [1, ["succeeded"]]);
      sim.service("job", { ...plain, task: aTaskSpec({ forceUpdate: 1 }) });
      sim.run(MINUTE);
      assert.equal(tasks(sim).length, 2);
    }
  });

  it("do not run while paused, and do not catch up afterwards", () => {
    const sim = cluster(spec("*/5 * * * *"));
    sim.apply(...pauseJob({ id: "job", paused: true }, request(sim)).actions);
    sim.service("job", spec("*/10 * * * *"));
    sim.run(32 * MINUTE, 5_000);
    sim.apply(...pauseJob({ id: "job", paused: false }, request(sim)).actions);
    sim.run(MINUTE);
    assert.deepEqual(results(sim), []);
    sim.run(10 * MINUTE, 5_000);
    assert.deepEqual(results(sim), ["succeeded"]);
  });

  it("do not succeed while they are scaled to 0", () => {
    const mode = { $case: "replicatedJob" as const, value: { totalCompletions: 0, maxConcurrent: 0 } };
    const sim = cluster({ ...spec("* * * * *"), mode });
    sim.run(MINUTE);
    assert.deepEqual(
      runs(sim).map(({ Result, Message }) => [Result, Message]),
      [["skipped", "it is scaled to 0"]],
    );
  });

  it("run once on the days when daylight saving time begins and ends", () => {
    const times = (from: string) => {
      const sim = cluster(spec("30 2 * * *", { timezone: "Europe/Berlin" }), from);
      sim.run(48 * HOUR, 10 * MINUTE);
      return runs(sim).map(({ ScheduledAt }) => ScheduledAt!.slice(5, 16));
    };
    assert.deepEqual(times("2027-03-27T12:00Z"), ["03-28T01:00", "03-29T00:30"]);
    assert.deepEqual(times("2027-10-30T12:00Z"), ["10-31T00:30", "11-01T01:30"]);
  });

  it("run exactly once per scheduled time, although leader changes lose actions", () => {
    const sim = cluster(spec("* * * * *"), undefined, Number(process.env.CREEL_TEST_SEED));
    const started = new Map<string, number>();
    sim.onApply = () => {
      for (const task of tasks(sim)) started.set(task.id, task.group.jobIteration);
    };
    sim.lossRate = 0.3;
    sim.run(100 * MINUTE + 30_000, 2_000);
    assert.equal(started.size, 100);
    assert.equal(new Set(started.values()).size, 100);
  });

  it("skip a run while the previous one is active, even if the job is updated", () => {
    const sim = cluster(spec("* * * * *", {}, endless()));
    sim.run(2 * MINUTE);
    sim.service("job", spec("* * * * *", {}, endless({ forceUpdate: 1 })));
    sim.run(20 * MINUTE);
    assert.deepEqual(results(sim), ["skipped", "running"]);
    assert.deepEqual(tasks(sim).map(isLive), [true]);
  });

  it("replace the previous run if the label says so, after its task has ended", () => {
    const sim = cluster(spec("* * * * *", { overlap: "replace" }, endless()));
    sim.onApply = () => assert.ok(tasks(sim).filter(occupiesNode).length <= 1);
    sim.run(3 * MINUTE + 10_000);
    assert.deepEqual(results(sim), ["replaced", "replaced", "running"]);
    assert.equal(sim.live("job").length, 1);
  });

  it("end a run that takes too long", () => {
    const sim = cluster(spec("5 * * * *", { timeout: "10m" }, endless()));
    sim.run(14 * MINUTE);
    assert.equal(sim.live("job").length, 1);
    sim.run(2 * MINUTE);
    assert.deepEqual([results(sim), tasks(sim).map(occupiesNode)], [["timed out"], [false]]);
  });

  it("catch up on missed times with one run, unless the deadline has passed", () => {
    for (const [away, expected] of [
      [90 * MINUTE, ["succeeded"]],
      [150 * MINUTE, ["missed"]],
      [25.5 * HOUR, ["missed", "succeeded"]],
    ] as const) {
      const sim = cluster(spec("0 1 * * *"));
      sim.now += away;
      sim.settle();
      sim.run(MINUTE);
      assert.deepEqual(results(sim), expected);
    }
  });

  it("retry a failed task in each run only as often as the restart policy allows", () => {
    for (const maxAttempts of [0, 2]) {
      const sim = cluster(spec("*/10 * * * *", {}, endless({ restart: { maxAttempts } })));
      sim.broken.set("endless:1", 512);
      sim.run(25 * MINUTE, 2_000);
      assert.deepEqual([results(sim), tasks(sim).length], [["failed", "failed"], 2 * (maxAttempts + 1)]);
      assert.match(runs(sim)[0]!.Message, /its task failed on host-n\d: exit 1/);
    }
  });

  it("do not run a second time when the node is lost", () => {
    const sim = cluster(spec("5 * * * *", {}, endless()));
    sim.run(6 * MINUTE);
    sim.kill(tasks(sim)[0]!.nodeId);
    sim.run(9 * MINUTE);
    assert.deepEqual([results(sim), tasks(sim).map(isLive)], [["running"], [true]]);
    sim.run(2 * MINUTE);
    assert.deepEqual([results(sim), tasks(sim).length], [["failed"], 1]);
  });

  it("give up a run on a lost node in time for the next one", () => {
    const sim = cluster(spec("* * * * *", {}, endless()));
    sim.run(MINUTE + 10_000);
    sim.kill(tasks(sim)[0]!.nodeId);
    sim.run(MINUTE);
    assert.deepEqual(results(sim), ["failed", "running"]);
  });

  it("run on command, but not twice at once", () => {
    const sim = cluster(spec("0 0 29 2 *"));
    const context = () => ({ view: sim.view, clock: { now: () => sim.now }, random: seededRandom(1) });
    const start = () => sim.apply(...runJob("job", context() as never).actions);
    start();
    assert.throws(start, /job job is running/);
    sim.run(MINUTE);
    start();
    sim.run(MINUTE);
    assert.deepEqual(results(sim), ["succeeded", "succeeded"]);
  });

  it("are rejected if their labels are invalid", () => {
    const rows: [ServiceSpec, RegExp][] = [
      [spec("0 0 31 4 *"), /never matches a date/],
      [spec("every night"), /write minute, hour/],
      [spec(""), /write minute, hour/],
      [spec("61 * * * *"), /61/],
      [spec("0 3 * * *", { timezone: "Mars/Olympus" }), /unknown time zone "Mars\/Olympus"/],
      [spec("0 3 * * *", { timeout: "soon" }), /must be a duration/],
      [spec("0 3 * * *", { overlap: "allow" }), /skip or replace/],
      [spec("0 3 * * *", { zone: "UTC" }), /unknown label creel.schedule.zone/],
      [{ ...spec("0 3 * * *"), mode: { $case: "global", value: {} } }, /is not a job/],
    ];
    for (const [wrong, expected] of rows) assert.throws(() => admit(wrong), expected);
  });
});
