import { NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import { whyNotConverged } from "../checks/convergence.ts";
import { Application } from "./application.ts";
import type { Scenario } from "./scenario.ts";

const ROUNDS = 12;

/** Regression: during a promotion, the node's partly replicated store told its own worker that it had been removed. */
export const leadersRetire: Scenario = {
  name: "a worker takes the place of the leader again and again, and no task stops",
  async run() {
    const seed = Number(process.env.CREEL_TEST_SEED ?? 1);
    const application = await Application.start(seed, { managers: 3, workers: 1 }, (world) =>
      world.machine("node4"),
    );
    const { world } = application;
    const before = application.containers(/./).join();
    for (let round = 0; round < ROUNDS && !world.failure; round++) {
      const leader = world.machines.find(({ manager }) => manager?.leading);
      const successor = world.machines.find(({ manager }) => !manager);
      if (!leader || !successor) break;
      // a slow disk makes its store lag while the leader is demoted
      successor.disk.syncMs = () => 200 * world.random.next();
      await application.setRole(successor, NodeRole.NODE_ROLE_MANAGER);
      await world.advance(world.random.next() * 1_000);
      await application.setRole(leader, NodeRole.NODE_ROLE_WORKER);
      await world.advance(60_000, () => whyNotConverged(world) === undefined);
      const reason = whyNotConverged(world);
      if (reason) world.fail(`round ${round}: ${reason}`);
    }
    if (application.containers(/./).join() !== before) world.fail("tasks were replaced");
    if (application.alerts().length > 0) world.fail(`alerts: ${application.alerts()}`);
    world.end();
    return world;
  },
};
