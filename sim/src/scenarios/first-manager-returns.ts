import { NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import { World } from "../world.ts";
import type { Scenario } from "./scenario.ts";

/**
 * Regression: the only manager added a second one and lost power immediately. Its disk held the membership change, but not
 * that it was committed. After its restart it led alone, while the second manager could have formed another group.
 */
export const firstManagerReturns: Scenario = {
  name: "a manager that has added a second one does not lead alone after a restart",
  async run() {
    const world = new World(1, { managers: 1, workers: 1 });
    await world.setUp();
    const [first, second] = world.machines;
    const node = world.view()!.node(second!.id)!;
    const spec = { ...node.spec, role: NodeRole.NODE_ROLE_MANAGER };
    const value = { id: node.id, version: node.meta!.version, spec };
    void first!.manager!.control({ kind: { $case: "updateNode", value } });
    const voters = () => first!.manager!.metrics().raft.voters.length;
    await world.advance(30_000, () => voters() === 2);
    if (voters() !== 2) world.fail("the second manager was not added");
    first!.powerOff(0);
    second!.powerOff();
    const terms = world.logChecker.leaders.size;
    first!.start();
    await world.advance(30_000);
    if (world.logChecker.leaders.size > terms) world.fail("the first manager leads alone");
    second!.start();
    await world.advance(60_000, () => world.leader() !== undefined);
    if (!world.leader()) world.fail("both managers together have no leader");
    world.end();
    return world;
  },
};
