import { NodeRole, NodeState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { whyNotConverged } from "../checks/convergence.ts";
import { World } from "../world.ts";
import type { Scenario } from "./scenario.ts";

/**
 * Regression: a manager that was demoted and removed from the Raft group while it was partitioned stayed a manager. It
 * received no more Raft messages, and the leader did not send it its new role.
 */
export const demotedWhilePartitioned: Scenario = {
  name: "a manager that is demoted while it is partitioned becomes a worker afterwards",
  async run() {
    const world = new World(2, { managers: 3, workers: 1 });
    await world.setUp();
    const demoted = world.machines.find((machine) => machine.manager && !machine.manager.leading)!;
    const others = world.machines.filter((machine) => machine !== demoted);
    for (const { name } of others) {
      world.network.block(name, demoted.name);
      world.network.block(demoted.name, name);
    }
    await world.advance(
      30_000,
      () => world.view()?.node(demoted.id)?.status?.state === NodeState.NODE_STATE_DOWN,
    );
    const node = world.view()!.node(demoted.id)!;
    const value = {
      id: node.id,
      version: node.meta!.version,
      spec: { ...node.spec, role: NodeRole.NODE_ROLE_WORKER },
    };
    await world.waitFor(world.leader()!.control({ kind: { $case: "updateNode", value } }), 10_000);
    await world.advance(30_000, () => world.view()?.node(demoted.id)?.manager === undefined);
    for (const { name } of others) {
      world.network.unblock(name, demoted.name);
      world.network.unblock(demoted.name, name);
    }
    await world.advance(120_000, () => whyNotConverged(world) === undefined);
    const reason = whyNotConverged(world);
    if (reason !== undefined) world.fail(reason);
    world.end();
    return world;
  },
};
