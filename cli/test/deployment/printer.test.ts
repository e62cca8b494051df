import assert from "node:assert/strict";
import type { Deployment } from "@creel/shared/api/stacks";
import type { VerdictCode } from "@creel/shared/verdict";
import type { ReportOptions } from "../../src/commands/stack/report/outcome.ts";
import { DeploymentPrinter } from "../../src/commands/stack/report/printer.ts";
import { ProgressLog } from "../../src/live/progress-log.ts";
import { deployment, step, time, verdict } from "./support.ts";

function setUp(o: ReportOptions = {}) {
  let now = 0;
  const lines: string[] = [];
  const print = (line: string): void => void lines.push(line);
  const printer = new DeploymentPrinter(
    new ProgressLog({ print, warn: print }, { now: () => now }, o, false),
    o,
  );
  /** Repeats a state once a second, as the managers do. */
  const hold = (seconds: number, state: Deployment, verdicts = [verdict()]): void => {
    for (let i = 0; i < seconds; i++, now += 1000) printer.show({ deployment: state, verdicts, now });
  };
  const wait = (seconds: number, Code: VerdictCode): void =>
    hold(seconds, deployment([step("running"), step("waiting", { Service: "proxy", DependsOn: ["web"] })]), [
      verdict({ Ready: 0, Cause: { Code, Text: Code } }),
    ]);
  return { lines, hold, wait };
}

describe("the progress of a deployment in a log", () => {
  const PROBATION = "The new version is on probation for 20s: watching for crashes and errors";
  function everyday(o?: ReportOptions, Ready: boolean | undefined = true): string[] {
    const { lines, hold, wait } = setUp(o);
    wait(14, "preparing");
    wait(6, "starting");
    hold(21, deployment([step("running", { Ready, Note: "serving" })], { ProbationUntil: time(40) }));
    hold(
      1,
      deployment([step("done"), step("done", { Service: "db", Changes: false })], { State: "completed" }),
    );
    return lines;
  }

  it("has only milestones if all waits are short", () => {
    assert.deepEqual(everyday(), ["web: ready", PROBATION]);
  });

  it("is as short with a manager that does not report readiness", () => {
    assert.deepEqual(everyday({}, false), [PROBATION, "web: ready"]);
  });

  it("keeps Docker's line for stack deploy", () => {
    assert.deepEqual(everyday({ isLikeDocker: true }), [PROBATION, "verify: Service web converged"]);
  });

  it("has every state once with --verbose", () => {
    assert.deepEqual(everyday({ verbose: true }), [
      "web: 0 of 1 task running; preparing",
      "proxy: waiting for web",
      "web: 0 of 1 task running; starting",
      "web: ready",
      PROBATION,
      "web: serving (20s so far)",
    ]);
  });

  it("reports a wait after 15 seconds, and then once a minute", () => {
    const { lines, wait } = setUp();
    wait(80, "preparing");
    wait(20, "starting");
    assert.deepEqual(
      lines.map((line) => line.split("; ")[1]),
      ["preparing (15s so far)", "preparing (1m15s so far)", "starting (1m35s so far)"],
    );
  });

  it("reports a crash loop, in which the state keeps changing", () => {
    const { lines, wait } = setUp();
    for (let i = 0; i < 14; i++) wait(5, i % 2 ? "starting" : "restart-delay");
    assert.deepEqual(lines, ["web: 0 of 1 task running; restart-delay (1m0s so far)"]);
  });

  it("reports a long queue and an overdue probation", () => {
    const { lines, hold } = setUp();
    hold(20, deployment([], { State: "queued", Behind: 1 }));
    hold(
      40,
      deployment([step("running", { Ready: true, Note: "the site fails" })], { ProbationUntil: time(40) }),
    );
    assert.deepEqual(lines, [
      "Deployment 2: waiting for deployment 1 to finish (15s so far)",
      "web: ready",
      PROBATION,
      "web: the site fails (15s so far)",
    ]);
  });

  it("calls a job completed only if it is", () => {
    for (const [Kind, Completed, text] of [
      ["job", 1, "completed"],
      ["job", 0, "started"],
      ["scheduled", 0, "scheduled"],
    ] as const) {
      const { lines, hold } = setUp();
      hold(2, deployment([step("done")]), [verdict({ Kind, Completed })]);
      assert.deepEqual(lines, [`web: job ${text}`]);
    }
  });

  it("has only warnings with --quiet", () => {
    const { lines, hold } = setUp({ quiet: true });
    hold(100, deployment([step("done")], { Warnings: ["data is left behind"] }));
    assert.deepEqual(lines, ["data is left behind"]);
  });
});
