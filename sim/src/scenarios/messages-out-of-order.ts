import { whyNotConverged } from "../checks/convergence.ts";
import { World } from "../world.ts";
import type { Scenario } from "./scenario.ts";

const CHANGES = 1_000;

/**
 * Regression: delayed and duplicated messages moved a follower's progress back between two appends. The appends were merged
 * into one message, and the leader counted more entries as acknowledged than the follower had.
 */
export const messagesOutOfOrder: Scenario = {
  name: "delayed and duplicated messages do not damage the log",
  async run() {
    const world = new World(3, { managers: 3, workers: 4 });
    await world.setUp();
    world.network.impair({ loss: 0.05, duplication: 0.3, maxDelayMs: 8 });
    for (let i = 0; i < CHANGES && world.failure === undefined; i++) {
      const leader = world.leader();
      const nodes = leader?.view().nodes() ?? [];
      const node = nodes[i % nodes.length];
      if (leader && node) {
        const spec = { ...node.spec, labels: { change: String(i) } };
        const value = { id: node.id, version: node.meta!.version, spec };
        leader.control({ kind: { $case: "updateNode", value } }).catch(() => {});
      }
      await world.advance(3 * world.random.next());
    }
    world.network.reset();
    await world.advance(60_000, () => whyNotConverged(world) === undefined);
    const reason = whyNotConverged(world);
    if (reason !== undefined) world.fail(reason);
    world.end();
    return world;
  },
};
