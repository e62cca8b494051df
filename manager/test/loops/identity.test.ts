import assert from "node:assert/strict";
import { TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { write } from "@creel/shared/kind";
import { HOST_NAMES } from "@creel/shared/kinds/host-names";
import { AssignmentTracker } from "../../src/dispatcher/assignments.ts";
import { Endpoints } from "../../src/dispatcher/endpoints.ts";
import { Cluster, service } from "../stacks/cluster.ts";
import { ListeningCluster } from "../support/listening-cluster.ts";

const DATA = { mounts: [{ type: "volume", source: "s_data", target: "/data" }] };
const db = (image = "db:1", container: object = DATA) => service("db", image, { container });

function deployed(...services: ReturnType<typeof service>[]): Cluster {
  const cluster = new Cluster();
  cluster.up(services);
  cluster.run(60_000);
  return cluster;
}

/** Ends the service's task, and returns whether the next one runs in the same container. */
function crash(cluster: Cluster, key: string, exitCode = 1): "same" | "new" {
  const { id, containerId } = cluster.running(key)[0]!;
  cluster.fail(id, exitCode);
  cluster.runUntil(() => cluster.running(key).length > 0);
  return cluster.running(key)[0]!.containerId === containerId ? "same" : "new";
}

/** The host name in the spec that the node receives. */
function hostname(cluster: Cluster, key = "db"): string {
  const task = cluster.running(key)[0]!;
  const { setTasks, specs, specOf } = new AssignmentTracker(task.nodeId).next(cluster.view, new Endpoints())!;
  return specs[specOf[setTasks.findIndex(({ id }) => id === task.id)]!]!.container.hostname;
}

describe("the container of a replica", () => {
  it("is restarted after each crash, although other nodes are emptier and there is no task history", () => {
    const cluster = deployed(service("web", "web:1"));
    cluster.cluster(0);
    const placement = { constraints: [`node.id==${cluster.running("web")[0]!.nodeId}`] };
    cluster.service("other", service("other", "web:1", { task: { placement } }).spec);
    for (let i = 0; i < 8; i++) {
      cluster.run(120_000, 5_000);
      assert.equal(crash(cluster, "web"), "same");
    }
    assert.equal(cluster.tasks("web").length, 3);
  });

  it("is restarted when its node comes back", () => {
    const cluster = deployed(db());
    const before = cluster.running("db")[0]!;
    cluster.kill(before.nodeId);
    cluster.run(60_000);
    cluster.revive(before.nodeId);
    cluster.run(60_000);
    assert.notEqual(cluster.running("db")[0]?.id, before.id);
    assert.equal(cluster.running("db")[0]?.containerId, before.containerId);
  });

  for (const [what, exitCode, restart] of [
    ["fail", 1, {}],
    ["exit with 0 under on-failure", 0, { condition: "on-failure" }],
    ["fail beyond max_attempts", 1, { maxAttempts: 1 }],
  ] as const)
    it(`is replaced after two restarts that ${what}`, () => {
      const cluster = deployed(service("web", "web:1", { task: { restart } }));
      assert.deepEqual(
        [137, exitCode, exitCode].map((code) => crash(cluster, "web", code)),
        ["same", "same", "new"],
      );
    });

  it("is given up at max_attempts when a new one fails too", () => {
    const cluster = deployed(service("web", "web:1", { task: { restart: { maxAttempts: 1 } } }));
    cluster.broken.set("web:1", TaskState.TASK_STATE_STARTING);
    cluster.fail(cluster.running("web")[0]!.id);
    cluster.run(600_000, 2_000);
    assert.deepEqual(
      cluster.tasks("web").map(({ state }) => state),
      Array(4).fill(TaskState.TASK_STATE_FAILED),
    );
  });

  for (const [what, listeners, expected] of [
    ["listened", { open: [6379] }, "same"],
    ["closed their port first", { stopped: [6379], exposed: [6379] }, "same"],
    ["opened only a side port", { open: [9999], exposed: [6379] }, "new"],
    ["opened only local and random ports", { open: [40_000], loopback: [6379] }, "new"],
  ] satisfies [string, object, string][])
    it(`is ${expected} after short runs that ${what}`, () => {
      const cluster = new ListeningCluster();
      cluster.up([db()]);
      const containers = [0, 0, 0].map((code) => {
        cluster.listen(cluster.running("db")[0]!, listeners);
        return crash(cluster, "db", code);
      });
      assert.deepEqual(containers, ["same", "same", expected]);
    });

  it("follows its restart policy after a short run that listened", () => {
    const cluster = new ListeningCluster();
    cluster.up([service("db", "db:1", { task: { restart: { condition: "on-failure" } } })]);
    crash(cluster, "db");
    cluster.listen(cluster.running("db")[0]!, { open: [6379] });
    cluster.fail(cluster.running("db")[0]!.id, 0);
    cluster.run(60_000);
    assert.equal(cluster.running("db").length, 0);
  });

  it("stays when it is killed repeatedly", () => {
    const cluster = deployed(service("web", "web:1"));
    for (let i = 0; i < 4; i++) assert.equal(crash(cluster, "web", 137), "same");
  });

  it("is kept while it fails because its database is not up", () => {
    const cluster = deployed(db(), service("web", "web:1", { after: { db: "started" } }));
    cluster.broken.set("db:1", TaskState.TASK_STATE_STARTING);
    cluster.fail(cluster.running("db")[0]!.id);
    for (let i = 0; i < 4; i++) assert.equal(crash(cluster, "web"), "same");
  });

  it("is still restarted after a failed update beside it", () => {
    const web = (image: string) => service("web", image, { update: { order: "start-first" } });
    const cluster = deployed(web("web:1"));
    const { id } = cluster.running("web")[0]!;
    cluster.up([web("broken:1")]);
    assert.deepEqual([cluster.running("web")[0]!.id, crash(cluster, "web")], [id, "same"]);
  });

  it("is new after an update", () => {
    const cluster = deployed(db());
    const { containerId } = cluster.running("db")[0]!;
    cluster.up([db("db:2")]);
    assert.notEqual(cluster.running("db")[0]!.containerId, containerId);
  });

  it("is new, with a new host name, in a stack of docker stack deploy", () => {
    const cluster = new Cluster();
    cluster.service("db", db().spec);
    cluster.run(60_000);
    assert.deepEqual([crash(cluster, "db"), hostname(cluster)], ["new", ""]);
  });
});

describe("the host name of a replica", () => {
  const socket = { type: "bind", source: "/var/run/docker.sock", target: "/var/run/docker.sock" };
  for (const [what, container, expected] of [
    ["a volume", DATA, "s-db-1"],
    ["a directory", { mounts: [{ type: "bind", source: "/srv/db", target: "/data" }] }, "s-db-1"],
    ["a name of its own", { ...DATA, hostname: "own" }, "own"],
    ["a read-only volume", { mounts: [{ ...DATA.mounts[0], readOnly: true }] }, ""],
    ["the API socket", { mounts: [...DATA.mounts, socket] }, ""],
    ["no data", {}, ""],
  ] as const)
    it(`with ${what} is ${expected || "the container's id"}`, () => {
      assert.equal(hostname(deployed(db("db:1", container))), expected);
    });

  it("is valid and distinct for long names", () => {
    const keys = ["a", "b"].map((end) => `${"long_".repeat(12)}${end}`);
    const cluster = deployed(...keys.map((key) => service(key, "db:1", { container: DATA })));
    const names = keys.map((key) => hostname(cluster, key));
    for (const name of names) assert.match(name, /^[a-z0-9-]{63}$/);
    assert.notEqual(names[0], names[1]);
  });

  it("is taken from a container that ran without a record, and outlives the service", () => {
    const cluster = deployed(db());
    const { id, containerId, serviceId, group } = cluster.running("db")[0]!;
    cluster.apply(write([HOST_NAMES.remove(group.serviceName)]));
    assert.equal(hostname(cluster), "");

    const { nodeId } = cluster.running("db")[0]!;
    cluster.setNode(nodeId, { ...cluster.view.node(nodeId)!.status!, since: cluster.now });
    cluster.up([db()]);
    assert.equal(cluster.running("db")[0]!.id, id);
    cluster.up([db("db:2")]);
    assert.equal(hostname(cluster), containerId.slice(0, 12));
    cluster.request("removeService", serviceId);
    cluster.run(10_000);
    cluster.up([db("db:3")]);
    assert.equal(hostname(cluster), containerId.slice(0, 12));
  });

  it("leaves no record if it is derived from the service's name", () => {
    const cluster = deployed(db());
    cluster.request("removeService", cluster.running("db")[0]!.serviceId);
    cluster.run(10_000);
    assert.equal(cluster.view.of(HOST_NAMES).size, 0);
  });
});
