import { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { whyNotConverged } from "../checks/convergence.ts";
import type { Machine } from "../machine.ts";
import { World } from "../world.ts";
import type { Scenario } from "./scenario.ts";

const REPLICAS = 3;

/** Regression: replicas stayed on a node that had lost the label which their service requires. */
export const followsLabels: Scenario = {
  name: "replicas move when their node loses a label that the service requires",
  async run() {
    const world = new World(5, { managers: 1, workers: 3 });
    await world.setUp();
    const label = async (machine: Machine, labels: Record<string, string>) => {
      const node = world.view()!.node(machine.id)!;
      const value = { id: node.id, version: node.meta!.version, spec: { ...node.spec, labels } };
      await world.waitFor(world.leader()!.control({ kind: { $case: "updateNode", value } }), 10_000);
    };
    const [, first, second] = world.machines;
    await label(first!, { disk: "ssd" });
    const spec = ServiceSpec.fromPartial({
      name: "web",
      task: { container: { image: "web:1" }, placement: { constraints: ["node.labels.disk==ssd"] } },
      mode: { $case: "replicated", value: { replicas: REPLICAS } },
    });
    await world.waitFor(
      world.leader()!.control({ kind: { $case: "createService", value: { spec } } }),
      10_000,
    );
    const runOn = (machine: Machine) => machine.engine.running().length === REPLICAS;
    await world.advance(60_000, () => runOn(first!));
    if (!runOn(first!)) world.fail("the replicas do not run on the node with the label");

    await label(second!, { disk: "ssd" });
    await label(first!, {});
    await world.advance(120_000, () => runOn(second!) && whyNotConverged(world) === undefined);
    if (!runOn(second!) || first!.engine.running().length > 0) world.fail("the replicas did not move");
    world.end();
    return world;
  },
};
