import assert from "node:assert/strict";
import { FEATURE_LEVEL, OLDEST_PEER_LEVEL } from "@creel/shared/features";
import { AssignmentTracker } from "../../src/dispatcher/assignments.ts";
import { Endpoints } from "../../src/dispatcher/endpoints.ts";
import { putCluster } from "../../src/orchestration/loops/actions.ts";
import { isSpared } from "../../src/state/feature-state/mod.ts";
import { Cluster, service } from "./cluster.ts";

describe("sparing unhealthy tasks", () => {
  it("begins, also for running tasks, when the last node is upgraded", () => {
    const cluster = new Cluster();
    const install = (featureLevel: number): void => {
      const { status, description } = cluster.view.node("c") ?? assert.fail();
      cluster.setNode("c", status, description && { ...description, featureLevel });
    };
    install(OLDEST_PEER_LEVEL);
    cluster.apply(putCluster({ ...cluster.view.cluster(), featureLevel: OLDEST_PEER_LEVEL }));
    cluster.up([service("web", "web:1")]);
    const labels = { "com.docker.stack.namespace": "s", "creel.health.restart": "false" };
    assert.throws(
      () => cluster.start([service("web", "web:1", { labels })]),
      /keeping unhealthy tasks running/,
    );

    const task = cluster.running("web")[0] ?? assert.fail();
    const tracker = new AssignmentTracker(task.nodeId);
    const sent = () => tracker.next(cluster.view, new Endpoints())?.setTasks.map((each) => each.isSpared);
    assert.deepEqual(sent(), [undefined]);
    install(FEATURE_LEVEL);
    cluster.run(60_000);
    tracker.reassess(task.id);
    assert.deepEqual(sent(), [true]);
  });

  it("excludes members", () => {
    const cluster = new Cluster();
    const labels = { "com.docker.stack.namespace": "s", "creel.members": "true" };
    cluster.up([service("db", "db:1", { labels, task: { members: {} } }), service("web", "web:1")]);
    const spared = (key: string) => cluster.running(key).map((task) => isSpared(cluster.view, task));
    assert.deepEqual([spared("db"), spared("web")], [[false], [true]]);
  });
});
