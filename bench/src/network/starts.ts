import { ContainerSpec as Spec } from "@creel/shared/gen/engine/v1/container.ts";
import { ApplyRequest, type Balancer, Network, type Peer } from "@creel/shared/gen/engine/v1/network.ts";
import { connectEngine, type EngineClient } from "@creel/worker";
import { type Measure, measure } from "../measure.ts";
import { interleave, type Side } from "../rounds.ts";

const SERVICES = 1_000;
const TASKS = 50;
const REMOVED = 200;
const NETWORKS = 5;
const SERVE = ["serve", "8080"];
/** A node that the tasks of the services are on. */
const ELSEWHERE = "192.0.2.1";

/** The nth address of 10.N.0.0/16, after the first 256. */
const addressIn = (net: number, n: number) => `10.${net}.${1 + (n >> 8)}.${n & 255}`;

/** How long the engine takes to create and start a container, which is removed again. */
function starting(
  engine: EngineClient,
  spec: (turn: number) => Parameters<typeof Spec.fromPartial>[0],
  image: string,
): Side {
  let turn = 0;
  return async () => {
    const begun = performance.now();
    const { id } = await engine.containers.create({
      name: "",
      spec: Spec.fromPartial({ image, cmd: SERVE, ...spec(turn++) }),
    });
    await engine.containers.start({ id });
    const took = performance.now() - begun;
    await engine.containers.remove({ id, force: true, volumes: true });
    return took;
  };
}

/** An overlay network with the endpoints of so many services. */
async function overlay(engine: EngineClient, net: number, services: number): Promise<string> {
  const id = `bench-${services}`;
  const network = { id, name: id, driver: "overlay", subnet: `10.${net}.0.0/16`, gateway: `10.${net}.0.1` };
  await engine.networks.create(Network.fromPartial({ ...network, vni: 5000 + net, scope: "swarm" }));
  const set: Balancer[] = [];
  const setPeers: Peer[] = [];
  for (let service = 0; service < services; service++) {
    const tasks = Array.from({ length: TASKS }, (_, n) => addressIn(net, 2_000 + service * TASKS + n));
    for (const address of tasks)
      setPeers.push({
        address,
        mac: "",
        vtep: ELSEWHERE,
        node: false,
        key: Buffer.alloc(0),
        presharedKey: Buffer.alloc(0),
      });
    set.push({
      id: `service-${service}`,
      networkId: id,
      vip: addressIn(net, service),
      names: [`service-${service}`],
      backends: tasks.map((address, n) => ({ address, names: [`service-${service}.${n}`] })),
      ports: [],
      pools: [],
    });
  }
  await engine.networks.apply(ApplyRequest.fromPartial({ networkId: id, full: true, set, setPeers }));
  return id;
}

/** The start of a container on a network with many services, which may take twice as long as with one. */
export async function startWithServices(
  engine: EngineClient,
  program: { image: string; cmd: string[] },
  rounds: number,
  log: (text: string) => void,
): Promise<Measure> {
  const ms = { unit: "ms", better: "less" } as const;
  log(`a container's start on a network with ${SERVICES} services`);
  const [large, small] = [await overlay(engine, 101, SERVICES), await overlay(engine, 102, 1)];
  const on = (network: string, net: number) => (turn: number) => ({
    ...program,
    networks: [{ network, address: `10.${net}.0.${10 + (turn % 200)}`, defaultRoute: false }],
  });
  const bySize = await interleave(
    rounds,
    {
      large: starting(engine, on(large, 101), program.image),
      small: starting(engine, on(small, 102), program.image),
    },
    2,
  );
  const few = { name: "with one service", samples: bySize.small };
  const services = measure(
    { name: `start with ${SERVICES} services of ${TASKS} tasks`, ...ms },
    bySize.large,
    few,
    { of: "ratio", atMost: 2 },
  );
  for (const id of [large, small]) await engine.networks.remove({ id });
  return services;
}

/** What networks add to the start of a container: alone, with many services, and while many containers are removed. */
export async function startMeasures(
  socket: string,
  image: string,
  rounds: number,
  log: (text: string) => void,
): Promise<Measure[]> {
  const engine = connectEngine(socket);
  const ms = { unit: "ms", better: "less" } as const;
  const bridge = { networks: [{ network: "bridge", defaultRoute: true }] };

  log("a container's start with and without a network");
  const alone = await interleave(
    rounds,
    {
      bridge: starting(engine, () => bridge, image),
      none: starting(engine, () => ({ networkMode: "none" }), image),
    },
    2,
  );
  const withoutNetwork = { name: "without a network", samples: alone.none };
  const share = measure({ name: "start on a bridge", ...ms }, alone.bridge, withoutNetwork);

  const services = await startWithServices(engine, { image, cmd: SERVE }, rounds, log);

  log(`a container's start while ${REMOVED} others are removed`);
  const disturbed: number[] = [];
  const start = starting(engine, () => bridge, image);
  const names = Array.from({ length: NETWORKS }, (_, n) => `bench-bridge-${n}`);
  for (const name of names) await engine.networks.create(Network.fromPartial({ name, driver: "bridge" }));
  for (let round = 0; round < Math.max(1, Math.round(rounds / 5)); round++) {
    const ids: string[] = [];
    for (let n = 0; n < REMOVED; n++) {
      const network = {
        network: names[n % NETWORKS]!,
        address: "",
        mac: "",
        aliases: [],
        defaultRoute: true,
      };
      const spec = Spec.fromPartial({ image, cmd: SERVE, networks: [network] });
      const { id } = await engine.containers.create({ name: "", spec });
      await engine.containers.start({ id });
      ids.push(id);
    }
    const removed = Promise.all(
      ids.map((id) => engine.containers.remove({ id, force: true, volumes: true })),
    );
    disturbed.push(await start());
    await removed;
    disturbed.push(await start());
  }
  for (const id of names) await engine.networks.remove({ id });
  const undisturbed = { name: "otherwise", samples: alone.bridge };
  const removal = measure(
    { name: `start while ${REMOVED} containers on ${NETWORKS} networks are removed`, ...ms },
    disturbed,
    undisturbed,
    undefined,
    (values) => Math.max(...values),
  );
  return [share, services, removal];
}
