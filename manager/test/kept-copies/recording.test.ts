// docs/data/kept-copies.md: data that stops being live while its service goes on, and what prunes must leave.
import assert from "node:assert/strict";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import { type Node, VolumeFacts } from "@creel/shared/gen/cluster/v1/objects.ts";
import { Preview } from "@creel/shared/gen/cluster/v1/previews.ts";
import { PREVIEWS } from "@creel/shared/kinds/previews";
import { KEPT_COPIES } from "@creel/shared/kinds/standby";
import { STACK_LABEL } from "@creel/shared/stack";
import { RetainedResources } from "../../src/dispatcher/retained-resources.ts";
import { KeptCopyController } from "../../src/features/data/kept-copies/controller.ts";
import { keptCopies } from "../../src/features/data/kept-copies/feature.ts";
import { keptCopiesIn, laterVolumeProblems } from "../../src/features/data/kept-copies/report.ts";
import { adoptVolume } from "../../src/features/data/volumes/requests.ts";
import { DataCluster } from "../support/data-cluster.ts";
import { aNode, putNode } from "../support/specs.ts";

describe("a kept copy is recorded", () => {
  let cluster: DataCluster;
  beforeEach(() => {
    cluster = new DataCluster();
  });
  const listed = (): string[] =>
    keptCopiesIn(cluster.view).map(({ nodeId, name, reason }) => `${nodeId} ${name} ${reason}`);
  /** What a prune on the node leaves. */
  const retained = (nodeId: string): string[] =>
    new RetainedResources(cluster.view)
      .of(cluster.view.requireNode(nodeId))
      .volumes.map(({ name, isKept }) => `${name}${isKept ? " (kept)" : ""}`)
      .sort();
  async function settle(): Promise<void> {
    const controller = new KeptCopyController();
    cluster.settle();
    for (let i = 0; i < 3; i++) await controller.run(cluster.context);
    cluster.settle();
  }
  function mount(sources: string[], labels: Record<string, string> = {}): void {
    cluster.run("db", "n1", sources, labels);
    cluster.settle();
  }
  function adopt(nodeId: string): void {
    const context = { view: cluster.view };
    cluster.sim.apply(...adoptVolume({ name: "data", nodeId }, context as never).actions);
  }
  function stop(): void {
    const { spec } = cluster.view.service("db") ?? assert.fail();
    cluster.sim.service("db", { ...spec, mode: { $case: "replicated", value: { replicas: 0 } } });
    cluster.settle();
  }
  function remove(force = false): Promise<void> {
    const { peers, propose } = cluster.context;
    const replica = { linearizableView: async () => cluster.view };
    const admin = keptCopies.serve({ replica, peers, control: (each: Action) => propose([each]) } as never);
    return admin.remove(keptCopiesIn(cluster.view)[0]?.id ?? "", force);
  }

  describe("when a service", () => {
    it("renames its volume, and again after each rollback", () => {
      mount(["data2"]);
      assert.deepEqual([listed(), retained("n1")], [["n1 data dropped"], ["data (kept)", "data2"]]);
      mount(["data"]);
      assert.deepEqual([listed(), retained("n1")], [["n1 data2 dropped"], ["data", "data2 (kept)"]]);
    });

    it("drops its volume, which no prune removes before that either", () => {
      const { spec } = cluster.view.service("db") ?? assert.fail();
      const container = { ...spec.task.container, mounts: [] };
      cluster.sim.service("db", { ...spec, task: { ...spec.task, container } });
      assert.deepEqual([listed(), retained("n1")], [[], ["data (kept)"]]);
      cluster.settle();
      assert.deepEqual(listed(), ["n1 data dropped"]);
    });

    it("renames a volume for each replica", () => {
      mount(["a-{{.Task.Slot}}"]);
      mount(["b-{{.Task.Slot}}"]);
      assert.deepEqual(listed(), ["n1 data dropped", "n1 a-1 dropped"]);
      assert.deepEqual(retained("n1"), ["a-1 (kept)", "b-1", "data (kept)"]);
    });

    it("drops it, and stays when the service is removed, unlike the live volume", async () => {
      mount(["data2"]);
      cluster.removeService();
      cluster.wait(400 * 24 * 3_600_000);
      await settle();
      assert.deepEqual([listed(), retained("n1")], [["n1 data dropped"], ["data (kept)"]]);
    });

    it("drops it, and not again after the user has removed it", async () => {
      mount(["data2"]);
      await remove();
      await settle();
      assert.deepEqual([listed(), cluster.steps.filter((each) => /remove/.test(each)).length], [[], 1]);
      cluster.sim.setVolumes("n1", ["data2"]);
      await settle();
      assert.deepEqual([listed(), retained("n1")], [[], ["data2"]]);
    });
  });

  describe("not for", () => {
    it("a volume that another service still mounts", () => {
      cluster.run("app", "n1", ["data"]);
      mount([]);
      assert.deepEqual([listed(), retained("n1")], [[], ["data"]]);
    });

    it("a cache", () => {
      mount(["data"], { "creel.volumes": "anywhere" });
      mount(["data2"], { "creel.volumes": "anywhere" });
      assert.deepEqual([listed(), retained("n1")], [[], []]);
    });

    it("a volume for each task", () => {
      mount(["data", "tmp-{{.Task.ID}}"]);
      mount(["data"]);
      assert.deepEqual([listed(), retained("n1")], [[], ["data"]]);
    });

    it("a preview", () => {
      cluster.write(
        PREVIEWS.put(Preview.fromPartial({ id: "pr", renewedAt: cluster.sim.now, lifetime: 1e9 })),
      );
      mount(["data2"], { [STACK_LABEL]: "pr" });
      assert.deepEqual([listed(), retained("n1")], [[], ["data2"]]);
    });
  });

  it("when another node's volume is adopted, also while its own node is down", async () => {
    cluster.sim.kill("n1");
    cluster.settle();
    adopt("n2");
    assert.deepEqual([listed(), retained("n1")], [["n1 data left"], ["data (kept)"]]);
    await settle();
    cluster.sim.revive("n1");
    stop();
    adopt("n1");
    await settle();
    assert.deepEqual(
      [listed(), retained("n1"), retained("n2")],
      [["n2 data left"], ["data"], ["data (kept)"]],
    );
  });

  describe("and follows a machine that is removed and joins again", () => {
    function removeNode(): Node {
      const node = cluster.view.requireNode("n1");
      cluster.sim.kill("n1");
      cluster.sim.apply({ kind: { $case: "removeNode", value: "n1" } });
      return node;
    }
    async function join({ description }: Node, engineId = "disk-1"): Promise<void> {
      await settle();
      assert.deepEqual(listed(), []);
      cluster.sim.apply(putNode({ ...aNode("n9"), description: { ...description!, engineId } }));
      await settle();
    }
    beforeEach(() => {
      const { status, description } = cluster.view.requireNode("n1");
      cluster.sim.setNode("n1", status, { ...description!, engineId: "disk-1" });
      cluster.settle();
    });

    it("if another volume was adopted meanwhile", async () => {
      const node = removeNode();
      cluster.settle();
      adopt("n2");
      await join(node);
      assert.deepEqual([listed(), retained("n9")], [["n9 data left"], ["data (kept)"]]);
    });

    for (const [engineId, kept] of [
      ["disk-1", ["n9 data dropped"]],
      ["other", []],
    ] as const)
      it(`if it was kept before, and only by its engine's id: ${engineId}`, async () => {
        mount(["data2"]);
        await settle();
        await join(removeNode(), engineId);
        assert.deepEqual(listed(), kept);
      });
  });

  describe("for a volume that tasks have used, and the managers have forgotten", () => {
    /** The service has used the first of the volumes. */
    function report(nodeId: string, volumes: string[], serviceId = "unknown", since = cluster.sim.now): void {
      const used = Object.fromEntries(volumes.slice(0, 1).map((name) => [name, { serviceId, since }]));
      cluster.sim.setVolumes(nodeId, volumes);
      const { status, description = assert.fail() } = cluster.view.requireNode(nodeId);
      cluster.sim.setNode(nodeId, status, { ...description, volumeFacts: VolumeFacts.fromPartial({ used }) });
    }

    it("which no prune removes before that either, until a service mounts it again", async () => {
      report("n2", ["uploads", "stray"]);
      assert.deepEqual(retained("n2"), ["uploads (kept)"]);
      await settle();
      assert.deepEqual([listed(), retained("n2")], [["n2 uploads forgotten"], ["uploads (kept)"]]);
      cluster.run("app", undefined, ["uploads"]);
      assert.deepEqual([cluster.view.of(KEPT_COPIES).size, retained("n2")], [0, ["uploads"]]);
    });

    it("and not again after the user has removed it", async () => {
      report("n2", ["uploads"]);
      await settle();
      await remove();
      await settle();
      assert.deepEqual(listed(), []);
      report("n2", []);
      await settle();
      assert.deepEqual([cluster.view.of(KEPT_COPIES).size, retained("n2")], [0, []]);
    });

    it("also if they know it as the unused volume of an earlier service", async () => {
      cluster.removeService();
      report("n1", ["data"]);
      await settle();
      assert.deepEqual([listed(), retained("n1")], [["n1 data forgotten"], ["data (kept)"]]);
    });

    for (const [title, serviceId, since] of [
      ["a removed service", "db", undefined],
      ["a service that its record no longer lists", "earlier", 0],
    ] as const)
      it(`but not for the volume of ${title}`, async () => {
        report("n1", ["data"], serviceId, since);
        cluster.removeService();
        await settle();
        assert.deepEqual([listed(), retained("n1")], [[], []]);
      });

    it("but not while another service uses it", async () => {
      report("n1", ["data"]);
      await settle();
      assert.deepEqual([cluster.view.of(KEPT_COPIES).size, retained("n1")], [0, ["data"]]);
    });

    it("but not for one that is later, or that a restore has left", async () => {
      report("n3", ["data"]);
      cluster.wait(5_000);
      cluster.operation({ fromNodeId: "n3", toNodeId: "n1" });
      report("n2", ["data"]);
      await settle();
      assert.deepEqual(listed().sort(), ["n2 data later", "n3 data left"]);
    });
  });

  describe("for a later volume that no record explains", () => {
    const problems = () => laterVolumeProblems(cluster.view);
    beforeEach(() => {
      cluster.wait(5_000);
      cluster.sim.setVolumes("n2", ["data"]);
    });

    it("before it is measured, and is a problem until it is adopted", async () => {
      cluster.settle();
      assert.deepEqual([retained("n2"), problems()], [["data (kept)"], []]);
      await settle();
      assert.deepEqual(listed(), ["n2 data later"]);
      assert.equal(problems()[0]?.Summary, "host-n2 has a later volume data than the one in use on host-n1");
      assert.match(problems()[0]?.causes().join() ?? "", /adopt data host-n2.*adopt data host-n1/);
      await assert.rejects(remove(), /may have moved to host-n2.*--force/);
      stop();
      adopt("n2");
      await settle();
      assert.deepEqual([listed(), problems()], [["n1 data left"], []]);
    });

    it("which --force removes for good", async () => {
      await settle();
      await remove(true);
      cluster.settle();
      assert.deepEqual([listed(), problems(), retained("n2")], [[], [], []]);
    });

    it("unless it is empty, as after a command on the wrong node", async () => {
      cluster.onStep = () => ({ measured: { bytes: 4096, isEmpty: true } });
      await settle();
      assert.deepEqual([listed(), problems(), retained("n2")], [[], [], []]);
      assert.ok(!cluster.steps.some((each) => /remove/.test(each)));
      cluster.onStep = () => undefined;
      await settle();
      assert.deepEqual(listed(), ["n2 data later"], "a new leader looks again");
    });

    it("unless a restore is creating it", async () => {
      cluster.beginRestore();
      cluster.sim.settle();
      assert.deepEqual(retained("n2"), ["data"]);
    });

    it("unless no service needs that name", async () => {
      cluster.removeService();
      await settle();
      assert.deepEqual([listed(), retained("n2")], [[], []]);
    });
  });
});
