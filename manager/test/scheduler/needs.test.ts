import assert from "node:assert/strict";
import { type Random, seededRandom } from "@creel/shared";
import { Availability, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { hasEnded } from "@creel/shared/kinds/deployment";
import { planMoves } from "../../src/orchestration/scheduler/mod.ts";
import { Cluster, service } from "../stacks/cluster.ts";
import { aNode, aServiceSpec, aTaskSpec, putNode } from "../support/specs.ts";

/** CPUs and memory, in percent of a usual node. */
type Size = [cpu: number, memory: number];
const amounts = ([cpu, memory]: Size) => ({ nanoCpus: cpu * 4e7, memoryBytes: memory * 2 ** 26 });

/** The nodes a, b, …, with the label `zone` 0, 1, 0, …. */
function clusterOf(...sizes: Size[]): Cluster {
  const sim = new Cluster();
  for (const id of ["a", "b", "c"]) sim.apply({ kind: { $case: "removeNode", value: id } });
  for (const [i, size] of sizes.entries()) {
    const node = aNode("abcd"[i]!);
    Object.assign(node.description!.resources!, amounts(size));
    node.spec!.labels = { zone: `${i % 2}` };
    sim.apply(putNode(node));
  }
  return sim;
}

const twoNodes = () => clusterOf([100, 100], [100, 100]);

type Options = Parameters<typeof service>[2] & { replicas?: number; cpu?: number; image?: string };

function reserving(
  key: string,
  memory: number,
  { replicas = 1, cpu = 0, task = {}, image = "v1", ...more } = {} as Options,
) {
  return service(key, image, {
    mode: { $case: "replicated", value: { replicas } },
    task: { reservations: amounts([cpu, memory]), ...task },
    ...more,
  });
}

const pending = (sim: Cluster) => sim.view.recordsInState(TaskState.TASK_STATE_PENDING);
const nodesOf = (sim: Cluster, key: string) =>
  sim
    .running(key)
    .map(({ nodeId }) => nodeId)
    .sort()
    .join("");

function permutations<T>(items: T[]): T[][] {
  if (items.length < 2) return [items];
  return items.flatMap((item, i) => permutations(items.toSpliced(i, 1)).map((rest) => [item, ...rest]));
}

/** Deploys the services in every order; each must complete, with the same placement. */
function placementOf(services: ReturnType<typeof service>[], newCluster = twoNodes): Record<string, string> {
  const found = permutations(services).map((ordered) => {
    const sim = newCluster();
    const { state, error } = sim.up(ordered, { immediate: true });
    assert.equal(state, "completed", error);
    assert.deepEqual(
      pending(sim).map(({ err }) => err),
      [],
    );
    return Object.fromEntries(
      services.map(({ spec }) => [spec.name.slice(2), nodesOf(sim, spec.name.slice(2))]),
    );
  });
  for (const each of found) assert.deepEqual(each, found[0]);
  return found[0]!;
}

describe("a deployment is placed by its needs", function () {
  this.timeout(60_000);

  it("whichever service comes first", () => {
    const placed = placementOf([reserving("api", 40), reserving("web", 41), reserving("redis", 75)]);
    assert.deepEqual(placed, { api: "a", web: "a", redis: "b" });
  });

  it("also if the large service waits for the others", () => {
    const after = { web: "healthy" };
    assert.deepEqual(placementOf([reserving("web", 40, { replicas: 2 }), reserving("db", 75, { after })]), {
      web: "aa",
      db: "b",
    });
  });

  it("with the heavy services on different nodes", () => {
    const placed = placementOf([
      reserving("a", 40),
      reserving("b", 5),
      reserving("c", 41),
      reserving("d", 6),
    ]);
    assert.deepEqual(placed, { a: "a", b: "b", c: "b", d: "a" });
  });

  it("with the only node of a constrained or global service kept free for it", () => {
    const task = { placement: { constraints: ["node.id==b"] } };
    for (const more of [{}, { mode: { $case: "global" as const, value: {} } }])
      assert.deepEqual(placementOf([reserving("big", 70), reserving("gpu", 40, { task, ...more })]), {
        big: "a",
        gpu: "b",
      });
  });

  it("with room for all services of a volume on its node, also if the first reserves nothing", () => {
    const container = { mounts: [{ type: "volume", source: "s_files", target: "/files" }] };
    const services = [
      reserving("cron", 0, { container }),
      reserving("web", 40, { container, replicas: 2 }),
      reserving("api", 45),
    ];
    assert.deepEqual(
      placementOf(services, () => clusterOf([100, 100], [100, 50])),
      { cron: "a", web: "aa", api: "b" },
    );
  });

  it("with room for a job that runs last", () => {
    const job = service("migrate", "migrate:1", {
      job: true,
      after: { web: "healthy" },
      task: { reservations: amounts([0, 75]) },
    });
    assert.equal(placementOf([reserving("web", 40, { replicas: 2 }), job]).web, "aa");
  });

  it("with room for a later service beside an update", () => {
    const sim = twoNodes();
    const web = (image: string) =>
      reserving("web", 40, { image, update: { order: "start-first", parallelism: 1 } });
    sim.up([web("v1")]);
    const home = nodesOf(sim, "web");
    assert.equal(sim.up([web("v2"), reserving("db", 75, { after: { web: "healthy" } })]).state, "completed");
    assert.equal(nodesOf(sim, "web"), home);
  });

  it("and still by spreading and affinities where there is room", () => {
    const near = { labels: { "com.docker.stack.namespace": "s", "creel.affinity.near": "db" } };
    assert.deepEqual(
      placementOf([reserving("web", 10, { replicas: 2 }), reserving("db", 50), reserving("api", 20, near)]),
      {
        web: "ab",
        db: "a",
        api: "a",
      },
    );
  });

  it("but keeps no task pending for a service that starts later", () => {
    const sim = clusterOf([100, 100]);
    sim.start([reserving("web", 40), reserving("db", 75, { after: { web: "healthy" } })]);
    sim.run(10_000);
    assert.equal(nodesOf(sim, "web"), "a");
  });

  it("and uses a node that joins while a service waits", () => {
    const sim = twoNodes();
    sim.availability("b", Availability.AVAILABILITY_PAUSE);
    sim.start([reserving("db", 10), reserving("web", 10, { replicas: 2, after: { db: "healthy" } })]);
    sim.runUntil(() => sim.tasks("db").some(({ nodeId }) => nodeId !== ""));
    sim.availability("b", Availability.AVAILABILITY_ACTIVE);
    sim.run(10_000);
    assert.equal(nodesOf(sim, "web"), "ab");
  });
});

describe("tasks outside a deployment", () => {
  function create(sim: Cluster, name: string, memory: number, more = {}): void {
    sim.service(
      name,
      aServiceSpec(name, 1, { task: aTaskSpec({ reservations: amounts([0, memory]), ...more }) }),
    );
  }
  const nodeOf = (sim: Cluster, name: string) => sim.live(name)[0]?.nodeId;

  it("choose by the fewest suitable nodes, and then by size, if they wait together", () => {
    const sim = clusterOf([100, 100], [100, 100], [100, 100]);
    for (const [name, memory] of Object.entries({ a: 40, b: 40, c: 75 })) create(sim, name, memory);
    create(sim, "d", 70, { placement: { constraints: ["node.id==c"] } });
    sim.run(5_000);
    assert.deepEqual(
      ["a", "b", "c", "d"].map((name) => nodeOf(sim, name)),
      ["a", "a", "b", "c"],
    );
  });

  it("go to the node with the smallest reserved share, and stay there in an update and a rebalance", () => {
    const sim = twoNodes();
    for (const [name, memory] of Object.entries({ heavy: 40, light: 5, small: 5, large: 40 })) {
      create(sim, name, memory);
      sim.run(5_000);
    }
    assert.notEqual(nodeOf(sim, "heavy"), nodeOf(sim, "large"));
    create(sim, "large", 40, { container: { image: "v2" } });
    sim.run(30_000);
    assert.notEqual(nodeOf(sim, "heavy"), nodeOf(sim, "large"));
  });

  it("are spread by their number if they reserve nothing", () => {
    const sim = twoNodes();
    create(sim, "db", 1);
    for (const name of "abcde") create(sim, name, 0);
    sim.run(5_000);
    assert.equal(sim.view.recordsOnNode("a").length, 3);
  });

  it("are rebalanced by their reserved share", () => {
    const sim = twoNodes();
    for (const [node, memory] of [
      ["a", 40],
      ["b", 5],
    ] as const) {
      for (const id of "ab")
        sim.availability(
          id,
          id === node ? Availability.AVAILABILITY_ACTIVE : Availability.AVAILABILITY_PAUSE,
        );
      for (const i of [1, 2]) create(sim, `${node}${i}`, memory);
      sim.run(5_000);
    }
    sim.availability("a", Availability.AVAILABILITY_ACTIVE);
    const moves = planMoves(sim.view, 10, sim.now).map(({ fromNodeId, toNodeId }) => fromNodeId + toNodeId);
    assert.deepEqual(moves, ["ab", "ba"]);
  });
});

interface Wanted {
  size: Size;
  replicas: number;
  zone: number | undefined;
  maxPerNode: number;
}

/** Tries every node for every replica. */
function hasPlacement(nodes: Size[], services: Wanted[]): boolean {
  const free = nodes.map((size): Size => [...size]);
  const place = (index: number, chosen: number[]): boolean => {
    const wanted = services[index];
    if (!wanted) return true;
    if (chosen.length === wanted.replicas) return place(index + 1, []);
    return free.some((room, node) => {
      const isAllowed =
        node >= (chosen.at(-1) ?? 0) &&
        (wanted.zone ?? node % 2) === node % 2 &&
        chosen.filter((each) => each === node).length < (wanted.maxPerNode || Infinity);
      if (!isAllowed || room[0] < wanted.size[0] || room[1] < wanted.size[1]) return false;
      free[node] = [room[0] - wanted.size[0], room[1] - wanted.size[1]];
      const isFound = place(index, [...chosen, node]);
      free[node] = room;
      return isFound;
    });
  };
  return place(0, []);
}

/** Up to four nodes and eight services, which reserve 75% to 100% of the memory. */
function randomCase(random: Random): { nodes: Size[]; services: Wanted[] } {
  const int = (low: number, high: number) => low + Math.floor(random.next() * (high - low + 1));
  const nodes = Array.from({ length: int(2, 4) }, (): Size => [50 * int(1, 4), 50 * int(1, 4)]);
  const drawn = Array.from({ length: int(3, 8) }, () => ({
    size: [int(0, 1) * int(1, 10), int(1, 10)] as Size,
    replicas: Math.max(1, int(-1, 3)),
    zone: int(0, 5) === 0 ? int(0, 1) : undefined,
    maxPerNode: Number(int(0, 5) === 0),
  }));
  const [cpu, memory] = [int(30, 90), int(75, 100)].map((percent, i) => {
    const wanted = drawn.reduce((sum, { size, replicas }) => sum + size[i]! * replicas, 0);
    return (nodes.reduce((sum, size) => sum + size[i]!, 0) * percent) / 100 / (wanted || 1);
  });
  const scaled = ([a, b]: Size): Size => [Math.floor(a * cpu!), Math.floor(b * memory!)];
  return { nodes, services: drawn.map((each) => ({ ...each, size: scaled(each.size) })) };
}

function fits(nodes: Size[], services: Wanted[]): boolean {
  const sim = clusterOf(...nodes);
  const specs = services.map(({ size: [cpu, memory], replicas, zone, maxPerNode }, i) => {
    const constraints = zone === undefined ? [] : [`node.labels.zone==${zone}`];
    return reserving(`n${i}`, memory, {
      cpu,
      replicas,
      task: { placement: { constraints, maxReplicas: maxPerNode } },
    });
  });
  sim.start(specs, { immediate: true });
  sim.runUntil(() => hasEnded(sim.last) || pending(sim).length > 0);
  return services.every(
    ({ replicas }, i) => sim.tasks(`n${i}`).filter(({ nodeId }) => nodeId).length === replicas,
  );
}

describe("compared with an exhaustive search, the scheduler", () => {
  it("places at least 95% of the deployments that have a placement, in any order of their services", function () {
    this.timeout(600_000);
    const random = seededRandom(Number(process.env.CREEL_TEST_SEED ?? 1));
    const cases = process.env.CREEL_TEST_LONG ? 500 : 60;
    let placed = 0;
    for (let possible = 0; possible < cases; ) {
      const { nodes, services } = randomCase(random);
      const largestFirst = services.toSorted((a, b) => b.size[1] - a.size[1]);
      if (!hasPlacement(nodes, largestFirst)) continue;
      possible++;
      const isPlaced = fits(nodes, services);
      assert.equal(fits(nodes, services.toReversed()), isPlaced, JSON.stringify({ nodes, services }));
      placed += Number(isPlaced);
    }
    if (process.env.CREEL_TEST_LONG) console.log(`      placed ${placed} of ${cases}`);
    assert.ok(placed >= 0.95 * cases, `placed ${placed} of ${cases}`);
  });
});
