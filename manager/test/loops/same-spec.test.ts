import assert from "node:assert/strict";
import { TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { service } from "../stacks/cluster.ts";
import { ServiceCluster } from "../support/service-cluster.ts";
import { aPort } from "../support/specs.ts";

const PORTS = [aPort(80, 80, "host"), aPort(81, 81, "host")];
const SPARSE = {
  task: { restart: { delay: 10_000, delaySet: true }, container: { env: ["B=1", "A=1"] } },
  endpoint: { ports: PORTS },
};
const SPELLED_OUT = {
  task: {
    restart: { condition: "any", delay: 10_000, delaySet: true },
    container: { env: ["A=1", "B=1"], stopGracePeriod: 10_000 },
  },
  endpoint: { mode: "vip", ports: PORTS.toReversed() },
};

describe("a spec that only spells out defaults, or has its lists in another order,", () => {
  it("replaces no task", () => {
    const sim = new ServiceCluster().create(2, SPARSE);
    const [ids, version] = [sim.ids, sim.web.specVersion];
    sim.update(SPELLED_OUT);
    assert.deepEqual([sim.ids, sim.web.specVersion], [ids, version]);
  });

  it("does not run a job again", () => {
    const sim = new ServiceCluster();
    const mode = { $case: "replicatedJob", value: { maxConcurrent: 1, totalCompletions: 1 } } as const;
    sim.short.add("v1");
    sim.create(1, { ...SPARSE, mode }).update(SPELLED_OUT);
    assert.equal(sim.web.jobStatus?.iteration, 1);
  });

  it("replaces no task if an earlier leader has stored it", () => {
    const sim = new ServiceCluster().create(2);
    const { ids, web } = sim;
    const container = { ...web.spec.task.container, stopGracePeriod: 10_000 };
    sim.service(web.id, { ...web.spec, task: { ...web.spec.task, container } });
    sim.run(60_000);
    assert.deepEqual(sim.ids, ids);
  });
});

describe("a changed spec", () => {
  it("replaces no task for a new restart policy, which then applies", () => {
    const sim = new ServiceCluster().create(1);
    const { ids } = sim;
    sim.update({ task: { restart: { condition: "none" } } });
    assert.deepEqual(sim.ids, ids);
    sim.fail(ids[0]!);
    sim.run(60_000);
    assert.deepEqual(sim.ids, []);
  });

  it("replaces no task for a new restart policy in a deployment, and reruns no job", () => {
    const sim = new ServiceCluster();
    const stack = (delay: number) => [
      service("migrate", "migrate:1", { job: true }),
      service("web", "v1", { after: { migrate: "completed" }, task: { restart: { delay } } }),
    ];
    sim.up(stack(1_000));
    const ids = () => [...sim.tasks("web"), ...sim.tasks("migrate")].map(({ id }) => id);
    const before = ids();
    assert.equal(sim.up(stack(2_000)).state, "completed");
    assert.deepEqual([ids(), sim.running("web")[0]?.spec.restart?.delay], [before, 2_000]);
  });

  it("restarts the dependents of a service only if that gets new tasks", () => {
    const sim = new ServiceCluster();
    const deploy = (image: string, replicas: number): string | undefined => {
      const web = service("web", "v1", { after: { db: "started" } });
      const dependsOn = web.dependsOn.map((each) => ({ ...each, restart: true }));
      sim.up([
        service("db", image, { mode: { $case: "replicated", value: { replicas } } }),
        { ...web, dependsOn },
      ]);
      return sim.running("web")[0]?.id;
    };
    const first = deploy("db:1", 1);
    assert.equal(deploy("db:1", 2), first);
    assert.notEqual(deploy("db:2", 2), first);
  });

  it("is deployed if it only states the order, or the failure action, that service update assumes", () => {
    for (const update of [{ order: "stop-first" }, { failureAction: "pause" }, { monitor: 5_000 }]) {
      const sim = new ServiceCluster();
      sim.up([service("web", "v1")]);
      sim.up([service("web", "v1", { update: { parallelism: 1, ...update } })]);
      assert.partialDeepStrictEqual(sim.view.serviceByName("s_web")?.spec.update, update);
    }
  });

  const changes = {
    "another winner among repeated variables": [{ env: ["A=1", "A=2"] }, { env: ["A=2", "A=1"] }],
    "an empty value in a map": [{}, { sysctls: { "net.ipv4.ip_local_reserved_ports": "" } }],
    "a grace period of 0": [{}, { stopGracePeriodNanos: 0 }],
    "new labels of the container": [{}, { labels: { a: "" } }],
  };
  for (const [title, [before, after]] of Object.entries(changes))
    it(`replaces the tasks for ${title}`, () => {
      const sim = new ServiceCluster().create(1, { task: { container: before } });
      const { ids } = sim;
      sim.update({ task: { container: after } });
      assert.notDeepEqual(sim.ids, ids);
    });
});

describe("scaling a service", () => {
  it("does not resume its paused update, or change the target of a rollback", () => {
    const sim = new ServiceCluster().create(3);
    sim.broken.set("v2", TaskState.TASK_STATE_STARTING);
    sim.setImage("v2");
    const { ids } = sim;
    sim.scale(2, 60_000);
    assert.deepEqual([sim.state, sim.ids], ["paused: v1 v1", ids]);
    const { id, meta } = sim.web;
    sim.request("updateService", { id, version: meta?.version, rollback: true });
    sim.run(60_000);
    assert.deepEqual([sim.state, sim.ids], ["rollback_completed: v1 v1", ids]);
  });
});
