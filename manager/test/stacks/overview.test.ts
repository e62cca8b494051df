import assert from "node:assert/strict";
import type { Logger } from "@creel/shared";
import { TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { ALL_TASKS } from "@creel/shared/usage-series";
import { FEATURES } from "../../src/all-features.ts";
import { healthOf } from "../../src/diagnostics/status/health.ts";
import { summariesOf } from "../../src/diagnostics/status/summaries.ts";
import { DeploymentMarks } from "../../src/diagnostics/usage/deployment-marks.ts";
import { Cluster, service } from "./cluster.ts";

describe("a stack's health", () => {
  function healthOfStack({ view, now }: Cluster): string | undefined {
    const raft = { selfId: "a", leaderId: "a", leaderlessSince: 0, isReachable: () => true };
    const stack = summariesOf(healthOf({ view, now, sources: FEATURES }, raft)).stacks.get("s");
    return stack && `${stack.State} ${stack.Running}/${stack.Desired}`;
  }

  it("follows its deployment and its worst service, and counts no jobs", () => {
    const sim = new Cluster();
    assert.equal(healthOfStack(sim), undefined);
    sim.start([
      service("migrate", "migrate:1", { job: true }),
      service("web", "web:1"),
      service("db", "db:1"),
    ]);
    sim.run(1_000);
    assert.match(String(healthOfStack(sim)), /^deploying \d\/2$/);
    sim.runUntil(() => sim.last.state === "completed");
    assert.equal(healthOfStack(sim), "running 2/2");
    for (const [key, expected] of [
      ["web", "degraded 1/2"],
      ["db", "down 0/2"],
    ] as const) {
      sim.broken.set(`${key}:1`, TaskState.TASK_STATE_STARTING);
      sim.fail(sim.running(key)[0]!.id);
      sim.run(120_000);
      assert.equal(healthOfStack(sim), expected);
    }
  });
});

describe("the marks of deployments", () => {
  let sim: Cluster;
  let marks: DeploymentMarks;
  let disk: { text?: string; isFull?: boolean };
  let warnings: string[];
  function startManager(): void {
    const files = {
      read: async () => disk.text,
      async write(_: string, text: string) {
        if (disk.isFull) throw new Error("no space left on device");
        disk.text = text;
      },
    };
    const logger = { warn: (_: unknown, text: string) => warnings.push(text) } as unknown as Logger;
    marks = new DeploymentMarks(files, "/manager", logger);
  }
  beforeEach(() => {
    [sim, disk, warnings] = [new Cluster(), {}, []];
    startManager();
    sim.onApply = (view, changes) => marks.changed(changes, view);
  });
  const idOf = (key: string) => sim.view.serviceByName(`s_${key}`)!.id;
  const numbers = async (series: string, since = 0) =>
    (await marks.list(sim.view, [series], since)).map((mark) => (mark.Failed ? -mark.Number : mark.Number));
  const upTo = (count: number) => Array.from({ length: count }, (_, i) => i + 1);
  async function deploy(count: number): Promise<void> {
    for (const version of upTo(count)) sim.up([service("db", "db:1"), service("web", `web:${version}`)]);
    await new Promise(setImmediate);
  }

  it("are on the services that were changed, in the period, and show failures", async () => {
    await deploy(2);
    const since = Math.floor(sim.now / 1000);
    sim.up([service("db", "db:1"), service("web", "broken:1")]);
    assert.deepEqual(await numbers(idOf("web")), [1, 2, -3]);
    assert.deepEqual(await numbers(idOf("db")), [1]);
    assert.deepEqual(await numbers(ALL_TASKS, since), [-3]);
  });

  it("outlast the last ten deployments and a restart, but not a week", async () => {
    await deploy(13);
    assert.equal(sim.history.length, 10);
    startManager();
    assert.deepEqual(await numbers(idOf("web")), upTo(13));
    sim.now += 8 * 86_400_000;
    await deploy(1);
    assert.equal(disk.text, "[]");
  });

  it("are not on a later service of the same name", async () => {
    await deploy(12);
    const { id, spec } = sim.view.serviceByName("s_web")!;
    sim.request("removeService", id);
    sim.service("later", spec);
    assert.deepEqual(await numbers("later"), []);
  });

  it("work with a damaged file and a full disk", async () => {
    for (const text of ["[{", "null", '[null, {"Stack": "s", "Number": 1, "Time": 1}]']) {
      disk = { text, isFull: true };
      startManager();
      assert.deepEqual(await numbers(ALL_TASKS), []);
    }
    await deploy(11);
    assert.deepEqual(await numbers(idOf("web")), upTo(11));
    assert.match(warnings.join(), /cannot read.*cannot save/);
  });
});
