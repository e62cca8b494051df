import { Application } from "./application.ts";
import type { Scenario } from "./scenario.ts";

/** Regression: the replicas that had left a machine during its reboot never came back. */
export const spreadsAfterReboot: Scenario = {
  name: "replicas spread again after a machine has booted with another address",
  async run() {
    const seed = Number(process.env.CREEL_TEST_SEED ?? 1);
    const application = await Application.start(seed, { managers: 1, workers: 2 }, (world) =>
      world.machine("node3"),
    );
    const { world } = application;
    const rebooted = world.machine("node2");
    const database = application.containers(/^db\./).join();
    const perMachine = () =>
      world.machines.map((each) => application.containers(/^web\./, [each]).length).join();
    rebooted.powerOff();
    await world.advance(40_000);
    rebooted.changeAddress();
    rebooted.start();
    await world.advance(4 * 60_000);
    if (perMachine() !== "3,0,3") world.fail(`before the nodes are steady: ${perMachine()}`);
    await world.advance(2 * 60_000, () => {
      if (application.containers(/^web\./).length < 6) world.fail("a replica is missing while it moves");
      return false;
    });
    if (perMachine() !== "2,2,2") world.fail(`afterwards: ${perMachine()}`);
    if (application.containers(/^db\./).join() !== database) world.fail("the database was replaced");
    if (application.problems().length > 0) world.fail(`problems: ${application.problems()}`);
    world.end();
    return world;
  },
};
