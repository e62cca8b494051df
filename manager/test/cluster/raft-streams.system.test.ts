import assert from "node:assert/strict";
import { NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import { RaftClient, RaftFrame } from "@creel/shared/gen/cluster/v1/raft.ts";
import { connect } from "@creel/shared/tls";
import { status } from "@grpc/grpc-js";
import { TestCluster, type TestNode, until } from "../harness/cluster.ts";

describe("an open stream of Raft messages", () => {
  let cluster: TestCluster;
  let ends: DisposableStack;

  beforeEach(async () => {
    ends = new DisposableStack();
    cluster = await TestCluster.start(3);
  });
  afterEach(() => {
    ends.dispose();
    return cluster.stop();
  });

  /** Keeps sending the parts of a message that never ends. */
  function stream(sender: TestNode, receiver: TestNode) {
    const [from, to] = [sender, receiver].map(({ id }) => receiver.manager.view().node(id)!.manager!.raftId);
    const client = connect(RaftClient, receiver.addr, sender.live, { role: NodeRole.NODE_ROLE_MANAGER });
    const call = ends.adopt(client, (each) => each.close()).exchange();
    const seen: { accepted?: true; code?: status } = {};
    call.on("metadata", () => (seen.accepted = true));
    call.on("status", ({ code }) => (seen.code = code));
    call.on("error", () => {});
    const write = () => call.write(RaftFrame.fromPartial({ from: from!, to: to!, more: true }));
    write();
    ends.use(setInterval(write, 20));
    return seen;
  }

  it("closes when its sender is no longer a manager, while other streams stay open", async () => {
    const leader = await cluster.leader();
    const [leaving, staying] = cluster.followers();
    const [kept, ended] = [stream(staying!, leader), stream(leaving!, leader)];
    await until("the streams to open", () => kept.accepted && ended.accepted);
    await leaving!.manager.leave();
    assert.equal(await until("the stream to end", () => ended.code), status.PERMISSION_DENIED);
    assert.equal(kept.code, undefined);
  });
});
