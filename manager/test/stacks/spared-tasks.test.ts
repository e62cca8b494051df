import assert from "node:assert/strict";
import { isSpared } from "../../src/state/feature-state/mod.ts";
import { Cluster, service } from "./cluster.ts";

describe("sparing unhealthy tasks", () => {
  it("excludes members", () => {
    const cluster = new Cluster();
    const labels = { "com.docker.stack.namespace": "s", "creel.members": "true" };
    cluster.up([service("db", "db:1", { labels, task: { members: {} } }), service("web", "web:1")]);
    const spared = (key: string) => cluster.running(key).map((task) => isSpared(cluster.view, task));
    assert.deepEqual([spared("db"), spared("web")], [[false], [true]]);
  });
});
