import { ServiceSpec, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { whyNotConverged } from "../checks/convergence.ts";
import { World } from "../world.ts";
import type { Scenario } from "./scenario.ts";

const web = (replicas: number): ServiceSpec =>
  ServiceSpec.fromPartial({
    name: "web",
    mode: { $case: "replicated", value: { replicas } },
    task: { container: { image: "web:1" } },
    endpoint: { ports: [{ protocol: "tcp", targetPort: 80 }] },
  });

/** The leader sends only backend changes, so a node that misses one would stay out of date. */
export const backendsFollowTasks: Scenario = {
  name: "every node has a service's backends after lost and repeated changes, restarts and new leaders",
  async run() {
    const world = new World(3, { managers: 3, workers: 3 });
    const [repeating, losing] = [world.machine("node5"), world.machine("node6")];
    const seen = { changes: 0, lost: 0 };
    let isLosing = false;
    world.rpc.toAgent = (machine, message) => {
      const { kind } = message;
      // a stream that loses a message loses all later ones
      if (machine === losing.name && isLosing) return [];
      if (kind?.$case !== "assignments" || kind.value.backendChanges.length === 0) return [message];
      seen.changes++;
      if (machine !== losing.name || seen.lost >= 3)
        return machine === repeating.name ? [message, message] : [message];
      seen.lost++;
      isLosing = true;
      world.time.after(4_000, () => {
        isLosing = false;
      });
      return [];
    };
    await world.setUp();
    const create = world.leader()?.control({ kind: { $case: "createService", value: { spec: web(4) } } });
    await world.waitFor(Promise.resolve(create), 10_000);

    for (const [round, replicas] of [9, 3, 12, 5, 10, 2, 7, 11, 4].entries()) {
      const service = world.view()?.serviceByName("web");
      const value = {
        id: service?.id ?? "",
        version: service?.meta?.version ?? 0,
        spec: web(replicas),
        rollback: false,
      };
      const kind = { $case: "updateService", value } as const;
      await world.waitFor(Promise.resolve(world.leader()?.control({ kind })), 10_000);
      await world.advance(world.randomInt(0, 100));
      const leader = world.machines.find(({ manager }) => manager?.leading);
      const victim = [undefined, leader, world.pick(world.machines)][round % 3];
      victim?.kill();
      await world.advance(3_000);
      victim?.start();
      const wrong = () => whyNotConverged(world) ?? wrongTable(world, replicas);
      await world.advance(60_000, () => wrong() === undefined);
      const reason = wrong();
      if (reason !== undefined) world.fail(`round ${round}: ${reason}`);
    }
    if (seen.changes < 20 || seen.lost === 0)
      world.fail(`too few changes were sent: ${JSON.stringify(seen)}`);
    world.end();
    return world;
  },
};

/** Describes a machine whose backends differ from the addresses of the running tasks, if there is one. */
function wrongTable(world: World, replicas: number): string | undefined {
  const view = world.view();
  const [service, ingress] = [view?.serviceByName("web")?.id ?? "", view?.ingressNetwork()?.id ?? ""];
  const wanted = (view?.recordsOfService(service) ?? [])
    .filter(({ state, desiredState }) =>
      [state, desiredState].every((each) => each === TaskState.TASK_STATE_RUNNING),
    )
    .flatMap((task) => task.attachments().map(({ address }) => address))
    .sort();
  if (wanted.length !== replicas) return `${wanted.length} tasks of ${replicas} have an address`;
  for (const { name, engine } of world.machines) {
    const found = engine.balancers
      .get(ingress)
      ?.get(service)
      ?.backends.map(({ address }) => address)
      .sort();
    if (String(found) !== String(wanted)) return `${name} has the backends ${found} instead of ${wanted}`;
  }
  return undefined;
}
