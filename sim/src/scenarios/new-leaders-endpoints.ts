import { ADDRESS_RELEASES } from "@creel/manager";
import { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { TASK_LABEL } from "@creel/worker";
import { wrongService } from "../checks/addresses.ts";
import type { Machine } from "../machine.ts";
import { World } from "../world.ts";
import type { Scenario } from "./scenario.ts";

/** Creates or scales a service with a published port, whose tasks avoid one machine. */
async function scale(world: World, name: string, replicas: number, avoided: Machine): Promise<void> {
  const spec = ServiceSpec.fromPartial({
    name,
    mode: { $case: "replicated", value: { replicas } },
    task: { container: { image: "web:1" }, placement: { constraints: [`node.hostname!=${avoided.name}`] } },
    endpoint: { ports: [{ protocol: "tcp", targetPort: 80 }] },
  });
  const { id, meta } = world.view()?.serviceByName(name) ?? {};
  const kind = id
    ? ({ $case: "updateService", value: { id, version: meta?.version ?? 0, spec, rollback: false } } as const)
    : ({ $case: "createService", value: { spec } } as const);
  await world.waitFor(world.leader()!.control({ kind }), 10_000);
}

function cutOff(world: World, machine: Machine, action: "block" | "unblock" = "block"): void {
  for (const { name } of world.machines.filter((other) => other !== machine)) {
    world.network[action](machine.name, name);
    world.network[action](name, machine.name);
  }
}

const addressesStayWithTheirService: Scenario = {
  name: "a new leader gives no other service the addresses that a node knew when it was cut off",
  async run() {
    const world = new World(1, { managers: 1, workers: 2 });
    await world.setUp();
    const [manager, lost] = [world.machine("node1"), world.machine("node3")];
    for (const [name, replicas] of [
      ["blog", 1],
      ["shop", 1],
      ["shop", 4],
    ] as const) {
      await scale(world, name, replicas, lost);
      await world.advance(3_000);
    }
    cutOff(world, lost);
    await scale(world, "shop", 0, lost);
    await world.advance(180_000);
    manager.kill();
    manager.start();
    await world.advance(10_000);
    await scale(world, "blog", 6, lost);
    await world.advance(10_000);
    const running = world.machines.flatMap(({ engine }) => engine.running()).length;
    const wrong = running === 6 ? wrongService(world) : `${running} tasks run`;
    if (wrong) world.fail(wrong);
    cutOff(world, lost, "unblock");
    await world.advance(180_000);
    if (world.view()?.of(ADDRESS_RELEASES).size !== 0)
      world.fail("the addresses are held after the node's return");
    world.end();
    return world;
  },
};

const scaleDownIsDrained: Scenario = {
  name: "a new leader stops the tasks of a scale-down only once no node sends them connections",
  async run() {
    const world = new World(1, { managers: 3, workers: 2 });
    await world.setUp();
    const slow = world.machine("node5");
    await scale(world, "web", 8, slow);
    await world.advance(5_000);
    const view = world.view()!;
    const [ingress, web] = [view.ingressNetwork()!.id, view.serviceByName("web")!.id];
    let stops = 0;
    for (const machine of world.machines)
      machine.onStop = ({ spec }) => {
        stops++;
        const { address } = view.record(spec.labels[TASK_LABEL]!)!.attachments()[0]!;
        const knows = ({ engine }: Machine) =>
          engine.balancers
            .get(ingress)
            ?.get(web)
            ?.backends.some((each) => each.address === address);
        const late = world.machines.find(knows);
        if (late) world.fail(`${machine.name} stops a task to which ${late.name} still sends connections`);
      };
    cutOff(world, slow);
    await scale(world, "web", 2, slow);
    await world.advance(200);
    const leader = world.machines.find(({ manager }) => manager?.leading)!;
    leader.kill();
    leader.start();
    await world.advance(8_000);
    cutOff(world, slow, "unblock");
    await world.advance(30_000);
    if (stops !== 6) world.fail(`${stops} tasks were stopped`);
    world.end();
    return world;
  },
};

export const newLeadersEndpoints: Scenario[] = [addressesStayWithTheirService, scaleDownIsDrained];
