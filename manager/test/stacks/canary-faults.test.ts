import assert from "node:assert/strict";
import { systemClock } from "@creel/shared";
import { ControlRequest } from "@creel/shared/gen/cluster/v1/control.ts";
import { write } from "@creel/shared/kind";
import { isHolding } from "@creel/shared/kinds/canary";
import { contentOf } from "@creel/shared/kinds/deployment";
import { ROLLOUTS } from "@creel/shared/kinds/rollout";
import type { RaftStatus } from "node-raft-server";
import { FEATURES } from "../../src/all-features.ts";
import { replicaStatusOf } from "../../src/diagnostics/causes/replicas.ts";
import { deploymentProblems } from "../../src/features/deployment/stacks/status.ts";
import { scaledOf, setReplicas } from "../../src/features/services/scaling/replicas.ts";
import { ChangePlan } from "../../src/leader/plan/plan.ts";
import { type CanaryCluster, holding, shop } from "./canary-cluster.ts";

const ONE = { mode: { $case: "replicated", value: { replicas: 1 } } } as const;

/** Crashes a task of each image, and waits for the restarts. */
async function crash(sim: CanaryCluster, ...images: string[]): Promise<void> {
  for (const image of images) sim.fail(sim.taskOf(image).id);
  await sim.probeFor(30_000);
}

describe("a canary without visitors", () => {
  it("is rolled back once it is in a crash loop", async () => {
    const sim = await holding({}, 0);
    for (let i = 0; i < 3; i++) {
      assert.ok(isHolding(sim.last));
      await crash(sim, "web:2");
    }
    assert.match(sim.last.error, /s_web failed as a canary: /);
    assert.equal(sim.versions, "4 web:1");
  });

  it("is rolled back if its task is not restarted", async () => {
    const sim = await holding({ task: { restart: { condition: "on-failure", maxAttempts: 1 } } }, 0);
    await crash(sim, "web:2");
    await crash(sim, "web:2");
    assert.match(sim.last.error, /s_web failed as a canary: /);
  });

  it("stays if the old version crashes too, and its promotion names the crashes", async () => {
    const sim = await holding(ONE, 0);
    for (let i = 0; i < 3; i++) await crash(sim, "web:2", "web:1");
    assert.equal(sim.last.error, "");
    sim.promote();
    assert.match(sim.last.warnings.join(), /the canary of s_web has crashed/);
  });
});

describe("a canary's higher share", () => {
  it("has its own timeout, and is given up if its tasks do not become ready", async () => {
    const sim = await holding();
    await sim.probeFor(400_000);
    const first = sim.taskOf("web:2").id;
    sim.onApply = () => {
      for (const { id, specVersion } of sim.tasks("web"))
        if (specVersion === sim.web.specVersion && id !== first) sim.stalled.add(id);
    };
    sim.promote(50);
    await sim.probeFor(5_000);
    assert.equal(sim.last.canary?.percent, 50);
    await sim.probeUntil(() => sim.last.canary?.shareError || sim.last.error);
    assert.equal(sim.last.error, "");
    await sim.probeFor(10_000);
    assert.deepEqual(
      [sim.versions, sim.split?.percent, sim.split?.tasks[0]?.id],
      ["4 web:1, 1 web:2", 10, first],
    );
  });
});

describe("an autoscaled service with a canary", () => {
  it("keeps the share", async () => {
    const sim = await holding({ labels: { "creel.scale.min": "2", "creel.scale.max": "10" } }, 25);
    sim.apply(setReplicas(scaledOf(sim.web)!, 8, { cause: "no-room" }, sim.now));
    await sim.probeFor(20_000);
    assert.deepEqual(
      [sim.versions, sim.split?.percent, sim.split?.tasks.length],
      ["8 web:1, 2 web:2", 25, 2],
    );
  });
});

describe("the old version beside a canary", () => {
  it("lacks a replica although the canary runs in its slot", async () => {
    const sim = await holding(ONE);
    const running = () => replicaStatusOf(sim.view, sim.web, sim.now).running;
    assert.equal(running(), 1);
    sim.fail(sim.taskOf("web:1").id);
    assert.equal(running(), 0);
  });

  it("keeps the replicas that autoscaling has added, after a rollback", async () => {
    const sim = await holding({ labels: { "creel.scale.min": "2", "creel.scale.max": "10" } });
    sim.apply(setReplicas(scaledOf(sim.web)!, 8, { cause: "no-room" }, sim.now));
    await sim.probeFor(20_000);
    await sim.deploy(undefined);
    assert.equal(sim.versions, "8 web:1");
  });

  it("is kept in the plan of a rollback", async () => {
    const sim = await holding();
    const raft = { id: 1, voters: [1], progress: [] } as unknown as RaftStatus;
    const clock = { ...systemClock, now: () => sim.now };
    const plan = new ChangePlan(sim.store.fork(), raft, { features: FEATURES, clock, random: sim.random });
    plan.control(ControlRequest.fromPartial({ kind: { $case: "deploy", value: { stack: "s" } } }));
    const { tasks } = (await plan.finish(false)).services.find(({ name }) => name === "s_web")!;
    assert.deepEqual(tasks.map(({ action }) => action).sort(), ["keep", "keep", "keep", "keep", "stop"]);
    assert.equal(tasks.find(({ action }) => action === "stop")?.taskId, sim.taskOf("web:2").id);
  });
});

describe("a rejected canary", () => {
  it("leaves a warning only if it has failed", async () => {
    const [cancelled, failed] = [await holding(), await holding()];
    cancelled.request("cancelDeployments", { stack: "s", number: 2 });
    await cancelled.finish();
    for (let i = 0; i < 3; i++) await crash(failed, "web:2");
    assert.deepEqual(
      [cancelled, failed].map((sim) => deploymentProblems(sim, []).length),
      [0, 1],
    );
  });

  it("cannot be promoted between its verdict and its rollback", async () => {
    const sim = await holding();
    const rollout = sim.view.of(ROLLOUTS).get(sim.web.id)!;
    const fault = { taskId: "", text: "returns errors" };
    sim.apply(write([ROLLOUTS.put({ ...rollout, fault }, rollout.meta.version)]));
    assert.throws(() => sim.promote(), /has failed, and is being rolled back/);
  });

  it("is not recorded by a deployment of another service that replaces it", async () => {
    const sim = await holding();
    const { content, error } = await sim.deploy([{ ...shop(3)[2]!, dependsOn: [] }], { partial: true });
    const web = contentOf(sim.view, content).services.find(({ spec }) => spec.name === "s_web");
    assert.deepEqual([error, web?.spec.task.container.image, sim.versions], ["", "web:1", "4 web:1"]);
  });

  it("does not return with a rollback of its service", async () => {
    const sim = await holding();
    await sim.deploy(undefined);
    assert.deepEqual([sim.web.previousSpec, sim.web.rollbackTarget], [undefined, undefined]);
  });
});
