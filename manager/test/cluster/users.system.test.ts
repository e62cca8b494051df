import assert from "node:assert/strict";
import { isCreelError, systemClock } from "@creel/shared";
import { type Chunk, NodeStreamsService } from "@creel/shared/gen/cluster/v1/control.ts";
import { NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import { SearchLogsRequest } from "@creel/shared/gen/engine/v1/logs.ts";
import { ClusterServer, LiveIdentity } from "@creel/shared/tls";
import type { ServerWritableStream } from "@grpc/grpc-js";
import type { ClusterEvent, Manager } from "../../src/mod.ts";
import { TestAgent } from "../harness/agent.ts";
import { TestCluster, until } from "../harness/cluster.ts";
import { replicated } from "../harness/specs.ts";

describe("what a manager reports to users", () => {
  let cluster: TestCluster;
  let agent: TestAgent | undefined;
  /** The connection on which the node does not answer. */
  let deadPeer = "";
  let server: ClusterServer | undefined;

  before(async () => {
    cluster = await TestCluster.start(2);
    const identity = await cluster.join("worker");
    server = new ClusterServer({ identity: new LiveIdentity(identity), clock: systemClock });
    server.add(
      NodeStreamsService,
      {
        searchLogs: (call: ServerWritableStream<SearchLogsRequest, Chunk>) => {
          if (call.getPeer() === deadPeer) return;
          call.write({ data: Buffer.from(call.getPeer()) });
          call.end();
        },
        api: (call: { end(): void }) => call.end(),
      },
      { searchLogs: [NodeRole.NODE_ROLE_MANAGER], api: [] },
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

  it("a node's logs through any manager, on a new connection if the last one has become silent", async () => {
    const { manager } = cluster.followers()[0]!;
    await runService(manager);
    const read = async (nodeId: string) => {
      const chunks = manager.searchLogs(SearchLogsRequest.create({ nodeId }), new AbortController().signal);
      return (await Array.fromAsync(chunks)).map(({ data }) => Buffer.from(data).toString()).join();
    };
    await until("a connection is used twice", async () => {
      const first = await read(agent!.id);
      if (first !== (await read(agent!.id))) return false;
      deadPeer = first;
      return true;
    });
    const peer = await read(agent!.id);
    assert.match(peer, /127\.0\.0\.1:\d+$/);
    assert.notEqual(peer, deadPeer);
    await assert.rejects(read("none"), (error) => isCreelError(error, "no_such_node"));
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
