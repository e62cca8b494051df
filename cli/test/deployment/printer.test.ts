import assert from "node:assert/strict";
import type { Deployment } from "@creel/shared/api/stacks";
import type { VerdictCode } from "@creel/shared/verdict";
import { isLive, LiveAddresses } from "../../src/commands/stack/report/live.ts";
import type { ReportOptions } from "../../src/commands/stack/report/outcome.ts";
import { DeploymentPrinter } from "../../src/commands/stack/report/printer.ts";
import type { StackState } from "../../src/commands/stack/report/sites.ts";
import { ProgressLog } from "../../src/live/progress-log.ts";
import type { Client } from "../../src/rest/client.ts";
import { deployment, site, step, time, verdict } from "./support.ts";

function setUp(o: ReportOptions = {}, addresses?: LiveAddresses) {
  let now = 0;
  const lines: string[] = [];
  const print = (line: string): void => void lines.push(line);
  const printer = new DeploymentPrinter(
    new ProgressLog({ print, warn: print }, { now: () => now }, o, false),
    o,
    addresses,
  );
  /** Repeats a state once a second, as the managers do. */
  const hold = async (seconds: number, state: Deployment, verdicts = [verdict()]): Promise<void> => {
    for (let i = 0; i < seconds; i++, now += 1000) await printer.show({ deployment: state, verdicts, now });
  };
  const wait = (seconds: number, Code: VerdictCode): Promise<void> =>
    hold(seconds, deployment([step("running"), step("waiting", { Service: "proxy", DependsOn: ["web"] })]), [
      verdict({ Ready: 0, Cause: { Code, Text: Code } }),
    ]);
  return { lines, hold, wait };
}

describe("the progress of a deployment in a log", () => {
  const PROBATION = "The new version is on probation for 20s: watching for crashes and errors";
  async function everyday(o?: ReportOptions, Ready: boolean | undefined = true): Promise<string[]> {
    const { lines, hold, wait } = setUp(o);
    await wait(14, "preparing");
    await wait(6, "starting");
    await hold(21, deployment([step("running", { Ready, Note: "serving" })], { ProbationUntil: time(40) }));
    await hold(
      1,
      deployment([step("done"), step("done", { Service: "db", Changes: false })], { State: "completed" }),
    );
    return lines;
  }

  it("has only milestones if all waits are short", async () => {
    assert.deepEqual(await everyday(), ["web: ready", PROBATION]);
  });

  it("is as short with a manager that does not report readiness", async () => {
    assert.deepEqual(await everyday({}, false), [PROBATION, "web: ready"]);
  });

  it("keeps Docker's line for stack deploy", async () => {
    assert.deepEqual(await everyday({ isLikeDocker: true }), [PROBATION, "verify: Service web converged"]);
  });

  it("has every state once with --verbose", async () => {
    assert.deepEqual(await everyday({ verbose: true }), [
      "web: 0 of 1 task running; preparing",
      "proxy: waiting for web",
      "web: 0 of 1 task running; starting",
      "web: ready",
      PROBATION,
      "web: serving (20s so far)",
    ]);
  });

  it("reports a wait after 15 seconds, and then once a minute", async () => {
    const { lines, wait } = setUp();
    await wait(80, "preparing");
    await wait(20, "starting");
    assert.deepEqual(
      lines.map((line) => line.split("; ")[1]),
      ["preparing (15s so far)", "preparing (1m15s so far)", "starting (1m35s so far)"],
    );
  });

  it("reports a crash loop, in which the state keeps changing", async () => {
    const { lines, wait } = setUp();
    for (let i = 0; i < 14; i++) await wait(5, i % 2 ? "starting" : "restart-delay");
    assert.deepEqual(lines, ["web: 0 of 1 task running; restart-delay (1m0s so far)"]);
  });

  it("reports a long queue and an overdue probation", async () => {
    const { lines, hold } = setUp();
    await hold(20, deployment([], { State: "queued", Behind: 1 }));
    await hold(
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

  it("calls a job completed only if it is", async () => {
    for (const [Kind, Completed, text] of [
      ["job", 1, "completed"],
      ["job", 0, "started"],
      ["scheduled", 0, "scheduled"],
    ] as const) {
      const { lines, hold } = setUp();
      await hold(2, deployment([step("done")]), [verdict({ Kind, Completed })]);
      assert.deepEqual(lines, [`web: job ${text}`]);
    }
  });

  it("has only warnings with --quiet", async () => {
    const { lines, hold } = setUp({ quiet: true });
    await hold(100, deployment([step("done")], { Warnings: ["data is left behind"] }));
    assert.deepEqual(lines, ["data is left behind"]);
  });
});

describe("a new version that is live", () => {
  const PROBATION = "on probation for 20s: watching for crashes and errors";
  const [web, jobs] = [step("running", { Ready: true }), step("running", { Service: "jobs" })];
  const allReady = [web, { ...jobs, Ready: true }];
  const watching = { ProbationUntil: time(21) };

  function cluster(state: StackState | undefined, exposed = ["web"]) {
    const call = async (route: string) => {
      assert.ok(state, "offline");
      return route === "GET /services" ? state.services : state.routes;
    };
    return setUp({}, new LiveAddresses({ call } as unknown as Client, exposed));
  }

  it("is announced once with its URL, while other services still start", async () => {
    const { lines, hold } = cluster(site());
    await hold(1, deployment([web, jobs]));
    assert.deepEqual(lines, ["web: ready, and live at https://s.internal"]);
    await hold(2, deployment(allReady, watching));
    assert.deepEqual(lines.slice(1), ["jobs: deployed", `The new version is ${PROBATION}`]);
  });

  it("is announced with the URL of an unchanged site once all services are ready", async () => {
    const { lines, hold } = cluster(site());
    const unchanged = step("done", { Changes: false });
    await hold(1, deployment([unchanged, jobs]));
    await hold(1, deployment([unchanged, { ...jobs, Ready: true }], watching));
    assert.deepEqual(lines, [
      "jobs: deployed",
      `The new version is live at https://s.internal, and ${PROBATION}`,
    ]);
  });

  it("is not announced before its page has passed a check", async () => {
    const { lines, hold } = cluster(site());
    const unchecked = deployment([{ ...web, Unchecked: true }], watching);
    await hold(1, unchecked);
    assert.deepEqual([lines, isLive(unchecked)], [[], false]);
  });

  it("is not announced with another service's URL if it has its own", async () => {
    const { lines, hold } = cluster(site(), ["web", "api"]);
    await hold(1, deployment([{ ...web, Service: "api" }], { ProbationUntil: time(20) }));
    assert.equal(lines.at(-1), `The new version is ${PROBATION}`);
  });

  it("has its port if there is no route, and no address that is unknown or does not work", async () => {
    const published = { ...site({}, { Endpoint: { Ports: [{ PublishedPort: 8080 }] } }), routes: [] };
    for (const [state, expected] of [
      [published, "web: ready, and live on port 8080"],
      [site({ Error: "port taken" }), "web: ready"],
      [undefined, "web: ready"],
    ] as const) {
      const { lines, hold } = cluster(state);
      await hold(1, deployment([web]));
      assert.deepEqual(lines, [expected]);
    }
  });

  it("ends --until-live before a worker is updated, unless nothing else has changed", () => {
    assert.ok(isLive(deployment([web, jobs]), ["jobs"]));
    assert.ok(!isLive(deployment([web, jobs, step("running", { Service: "api" })]), ["jobs"]));
    assert.ok(!isLive(deployment([step("done", { Changes: false }), jobs]), ["jobs"]));
    assert.ok(!isLive(deployment([web, { ...jobs, State: "failed" }]), ["jobs"]));
  });

  it("ends --until-live only if all other services are ready and none has failed", () => {
    assert.ok(isLive(deployment(allReady, watching)));
    assert.ok(!isLive(deployment([web, jobs])));
    assert.ok(!isLive(deployment([web, { ...jobs, State: "failed" }], watching)));
    assert.ok(!isLive(deployment(allReady, { ...watching, Cancelled: true })));
  });
});
