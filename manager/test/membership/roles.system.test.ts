import assert from "node:assert/strict";
import { join } from "node:path";
import { CreelError, isCreelError } from "@creel/shared";
import { NodeRole, NodeState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { renewIdentity } from "../../src/mod.ts";
import { Replica } from "../../src/state/replica/replica.ts";
import { TestAgent } from "../harness/agent.ts";
import { TestCluster, TestNode, until } from "../harness/cluster.ts";

const { NODE_ROLE_MANAGER: MANAGER, NODE_ROLE_WORKER: WORKER } = NodeRole;

describe("membership", () => {
  let cluster: TestCluster;
  const agents: TestAgent[] = [];

  afterEach(async () => {
    for (const agent of agents.splice(0)) agent.stop();
    await cluster?.stop();
  });

  const setRole = async (id: string, role: NodeRole) => {
    const { manager } = await cluster.leader();
    const node = manager.view().node(id)!;
    const value = { id, version: node.meta!.version, spec: { ...node.spec!, role } };
    await manager.control({ kind: { $case: "updateNode", value } });
  };
  const voters = async () => {
    const { manager } = await cluster.leader();
    return manager
      .view()
      .nodes()
      .filter((node) => node.manager).length;
  };

  async function addWorker(): Promise<TestAgent> {
    const agent = new TestAgent(await cluster.join("worker"), cluster.addrs(), 1);
    agents.push(agent);
    await until("the agent's tasks", () => agent.batches.length > 0);
    return agent;
  }

  async function promote(agent: TestAgent): Promise<void> {
    await setRole(agent.id, MANAGER);
    await until("the manager role", () => agent.role === MANAGER);
    const identity = await renewIdentity(agent.live, cluster.addrs());
    assert.equal(identity.role, MANAGER);
    assert.equal(identity.nodeId, agent.id);
    const node = new TestNode(identity, join(cluster.dir, "promoted"));
    await node.start({ join: cluster.addrs() });
    cluster.nodes.push(node);
    assert.equal(await voters(), 4);
  }

  async function demote(agent: TestAgent): Promise<void> {
    const node = cluster.nodes.pop()!;
    await setRole(node.id, WORKER);
    const { manager } = await cluster.leader();
    const { meta, spec } = manager.view().node(node.id)!;
    assert.equal(await node.manager.closed, undefined);
    await until("it has left the group", () => !manager.view().node(node.id)!.manager);
    // that is no change of its spec
    const value = { id: node.id, version: meta!.version, spec: { ...spec!, labels: { a: "b" } } };
    await manager.control({ kind: { $case: "updateNode", value } });
    await node.stop();
    await until("the worker role", () => agent.role === WORKER);
    assert.equal((await renewIdentity(node.live, cluster.addrs())).role, WORKER);
    assert.equal(await voters(), 3);
  }

  it("adds a manager that needs longer to catch up than one read may take", async () => {
    cluster = await TestCluster.start(1);
    const read = Replica.prototype.linearizableView;
    let timeouts = 2;
    Replica.prototype.linearizableView = async function () {
      if (!this.leading && timeouts-- > 0) throw new CreelError("timeout", { what: "the leader", ms: 5000 });
      return await read.call(this);
    };
    try {
      await cluster.addManager();
    } finally {
      Replica.prototype.linearizableView = read;
    }
    assert.equal(await voters(), 2);
  });

  it("a worker joins the group with a manager's certificate when promoted, and leaves it when demoted", async () => {
    cluster = await TestCluster.start(3);
    const agent = await addWorker();
    await promote(agent);
    await demote(agent);
  });

  it("a leader that is demoted transfers leadership first", async () => {
    cluster = await TestCluster.start(3);
    const old = await cluster.leader();
    await setRole(old.id, WORKER);
    assert.equal(await old.manager.closed, undefined);
    await old.stop();
    cluster.nodes.splice(cluster.nodes.indexOf(old), 1);
    const next = await cluster.leader();
    assert.notEqual(next.id, old.id);
    const { manager } = next;
    await until("its removal from the group", () => manager.view().node(old.id)?.manager === undefined);
    assert.equal(await voters(), 2);
    await manager.control({ kind: { $case: "removeNode", value: { id: old.id, force: false } } });
    assert.equal(manager.view().node(old.id), undefined);
  });

  it("neither a manager nor a node that is up can be removed", async () => {
    cluster = await TestCluster.start(2);
    const [follower] = cluster.followers();
    const { manager } = await cluster.leader();
    const refused = async (id: string, code: "node_is_manager" | "node_not_down", force: boolean) =>
      await assert.rejects(
        manager.control({ kind: { $case: "removeNode", value: { id, force } } }),
        (error) => isCreelError(error, code),
      );
    await refused(follower!.id, "node_is_manager", true);
    await refused((await addWorker()).id, "node_not_down", false);
  });

  it("a manager that restarts with another address remains reachable", async () => {
    cluster = await TestCluster.start(2);
    for (const node of [...cluster.followers(), await cluster.leader()]) {
      await node.stop();
      node.port = 0;
      await node.start();
      const { manager } = await cluster.leader();
      await until("the new address", () => manager.view().node(node.id)?.manager?.addr === node.addr);
      await Promise.all(cluster.nodes.map((other) => other.view()));
    }
    assert.deepEqual(
      cluster.nodes[0]!.manager.managers()
        .map((manager) => manager.addr)
        .sort(),
      cluster.addrs().sort(),
    );
  });

  it("a manager that leaves, even the leader, no longer counts for the quorum", async () => {
    cluster = await TestCluster.start(2);
    const old = await cluster.leader();
    await old.manager.leave();
    await old.stop();
    cluster.nodes.splice(cluster.nodes.indexOf(old), 1);
    const { manager } = await cluster.leader();
    assert.equal(manager.view().node(old.id)?.spec?.role, WORKER);
    assert.equal(await voters(), 1);
    await assert.rejects(setRole(cluster.nodes[0]!.id, WORKER), (error) =>
      isCreelError(error, "demote_last_manager"),
    );
  });

  it("a worker that leaves is down at once and can be removed", async () => {
    cluster = await TestCluster.start(1);
    const { manager } = await cluster.leader();
    const agent = await addWorker();
    agent.goodbye();
    await until(
      "it to be down",
      () => manager.view().node(agent.id)?.status?.state === NodeState.NODE_STATE_DOWN,
    );
    agent.stop();
    await manager.control({ kind: { $case: "removeNode", value: { id: agent.id, force: false } } });
    await assert.rejects(renewIdentity(agent.live, cluster.addrs()), (error) =>
      isCreelError(error, "node_removed"),
    );
  });
});
