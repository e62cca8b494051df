import assert from "node:assert/strict";
import { CreelError } from "@creel/shared";
import { ControlService } from "@creel/shared/gen/cluster/v1/control.ts";
import { NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import { RaftService } from "@creel/shared/gen/cluster/v1/raft.ts";
import type { RaftStatus } from "node-raft-server";
import { actingRole } from "../../src/cluster/membership/roles.ts";
import { Sim } from "../support/sim.ts";
import { aNode, putNode } from "../support/specs.ts";

const { NODE_ROLE_MANAGER: MANAGER, NODE_ROLE_WORKER: WORKER } = NodeRole;

/** The role of a caller with a manager's certificate, on manager 1, whose store has only manager 2 and the worker `known`. */
function roleOf(nodeId: string, method: string, leader: number, voters = [1, 2]) {
  const sim = new Sim();
  sim.cluster();
  sim.nodes("known");
  sim.apply(putNode({ ...aNode("second"), manager: { raftId: 2, addr: "second:2377" } }));
  return actingRole({ nodeId, role: MANAGER, clusterId: "c" }, method, {
    view: () => sim.view,
    status: () => ({ id: 1, leader, voters }) as RaftStatus,
    requireLeader() {
      if (leader !== 1) throw new CreelError("no_leader");
    },
  });
}

describe("the role of a caller", () => {
  it("is reported as removed only by the leader", () => {
    assert.equal(roleOf("other", ControlService.do.path, 1), undefined);
    assert.throws(() => roleOf("other", ControlService.do.path, 2), { code: "no_leader" });
  });

  it("is taken from its certificate only for Raft messages to a manager that is catching up", () => {
    const { path } = RaftService.exchange;
    for (const id of ["known", "other"]) {
      assert.equal(roleOf(id, path, 0), MANAGER);
      assert.equal(roleOf(id, path, 2, [2]), MANAGER);
      assert.equal(roleOf(id, path, 3), MANAGER);
    }
    assert.throws(() => roleOf("other", path, 2), { code: "no_leader" });
    assert.equal(roleOf("known", path, 2), WORKER);
    assert.equal(roleOf("known", ControlService.do.path, 0), WORKER);
  });
});
