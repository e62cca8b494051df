import assert from "node:assert/strict";
import { isCreelError, systemClock } from "@creel/shared";
import {
  type Chunk,
  NodeStreamsService,
  type TaskLogsRequest,
} from "@creel/shared/gen/cluster/v1/control.ts";
import { NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import { ClusterServer, LiveIdentity } from "@creel/shared/tls";
import type { ServerWritableStream } from "@grpc/grpc-js";
import type { ClusterEvent, Manager } from "../../src/mod.ts";
import { TestAgent } from "../harness/agent.ts";
import { TestCluster, until } from "../harness/cluster.ts";
import { replicated } from "../harness/specs.ts";

describe("what a manager reports to users", () => {
  let cluster: TestCluster;
  let agent: TestAgent | undefined;
  let server: ClusterServer | undefined;

  before(async () => {
    cluster = await TestCluster.start(2);
    const identity = await cluster.join("worker");
    server = new ClusterServer({ identity: new LiveIdentity(identity), clock: systemClock });
    server.add(
      NodeStreamsService,
      {
        logs: (call: ServerWritableStream<TaskLogsRequest, Chunk>) => {
          call.write({ data: Buffer.from(`log of ${call.request.taskId}\n`), raw: true });
          if (!call.request.options?.follow) call.end();
        },
        searchLogs: (call: { end(): void }) => call.end(),
        api: (call: { end(): void }) => call.end(),
      },
      { logs: [NodeRole.NODE_ROLE_MANAGER], searchLogs: [], api: [] },
    );
    const port = await server.listen("127.0.0.1:0");
    agent = new TestAgent(identity, cluster.addrs(), 1, port);
    await until("the agent's session", () => agent!.batches.length > 0);
  });
  afterEach(async () => {
    const { manager } = await cluster.leader();
    const service = manager.view().serviceByName("talks");
    if (service) await manager.control({ kind: { $case: "removeService", value: service.id } });
    const { id, meta, spec } = manager.view().node(agent!.id)!;
    const active = { id, version: meta!.version, spec: { ...spec!, availability: 0 as const } };
    await manager.control({ kind: { $case: "updateNode", value: active } });
  });
  after(async () => {
    agent?.stop();
    await server?.stop();
    await cluster?.stop();
  });

  /** Creates the service `talks`, and returns its task once it runs. */
  async function runService(manager: Manager) {
    const { id } = await manager.control({
      kind: { $case: "createService", value: { spec: replicated("talks", 1) } },
    });
    return await until("a running task", () =>
      manager
        .view()
        .tasksOfService(id)
        .find((known) => known.status?.state === 512),
    );
  }

  it("a task's log from its node, through any manager", async () => {
    const [follower] = cluster.followers();
    const { manager } = follower!;
    const task = await runService(manager);
    const chunks: string[] = [];
    const request = { taskId: task.id, options: undefined };
    for await (const { data } of manager.taskLogs(request, new AbortController().signal)) {
      chunks.push(Buffer.from(data).toString());
    }
    assert.deepEqual(chunks, [`log of ${task.id}\n`]);
    await assert.rejects(
      async () => {
        for await (const _ of manager.taskLogs(
          { taskId: "none", options: undefined },
          new AbortController().signal,
        ));
      },
      (error) => isCreelError(error, "no_such_task"),
    );
  });

  it("changes as events, with the old and new values", async () => {
    const { manager } = cluster.nodes[1]!;
    await runService(manager);
    const events: ClusterEvent[] = [];
    const stop = manager.onEvent((event) => events.push(event));
    const known = manager.view().serviceByName("talks")!;
    const spec = { ...known.spec!, mode: { $case: "replicated" as const, value: { replicas: 2 } } };
    const value = { id: known.id, version: known.meta!.version, spec, rollback: false };
    await manager.control({ kind: { $case: "updateService", value } });
    await manager.control({ kind: { $case: "removeService", value: known.id } });
    const node = manager.view().node(agent!.id)!;
    const drain = {
      id: node.id,
      version: node.meta!.version,
      spec: { ...node.spec!, availability: 2 as const },
    };
    await manager.control({ kind: { $case: "updateNode", value: drain } });
    stop();
    const received = events
      .filter(({ type }) => type !== "task")
      .map(({ type, action, attributes }) => ({ type, action, attributes }));
    assert.deepEqual(received, [
      {
        type: "service",
        action: "update",
        attributes: { name: "talks", "replicas.old": "1", "replicas.new": "2" },
      },
      { type: "service", action: "remove", attributes: { name: "talks" } },
      {
        type: "node",
        action: "update",
        attributes: { name: "host1", "availability.old": "active", "availability.new": "drain" },
      },
    ]);
    const tasks = events.filter(({ type }) => type === "task");
    assert.ok(
      tasks.some(
        ({ action, attributes }) =>
          action === "create" &&
          attributes.name === "talks.2" &&
          attributes.cause === "the service spec requires it",
      ),
    );
    assert.ok(tasks.some(({ attributes }) => attributes["desiredstate.new"] === "remove"));
  });

  it("the status of each manager", async () => {
    const leader = await cluster.leader();
    for (const { manager } of cluster.nodes) {
      for (const { id, addr } of cluster.nodes) {
        const status = manager.managerStatus(id)!;
        assert.deepEqual([status.leader, status.addr], [id === leader.id, addr]);
      }
      assert.equal(manager.managerStatus(agent!.id), undefined);
    }
  });
});
