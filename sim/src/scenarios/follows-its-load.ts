import type { Millis } from "@creel/shared";
import { type ScaleChange, ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { FOR_ONE_REPLICA, SimulatedLoad } from "../load.ts";
import { World } from "../world.ts";
import type { Scenario } from "./scenario.ts";

const [MIN, MAX] = [1, 16];
const DOWN_AFTER_MS = 60_000;
const RULES: Record<string, Record<string, string>> = {
  requests: {
    "creel.scale.requests": `${FOR_ONE_REPLICA.requests}`,
    "creel.http.hosts": "shop.internal",
    "creel.http.port": "80",
    "creel.http.https": "off",
  },
  cpu: { "creel.scale.cpu": `${FOR_ONE_REPLICA.cores * 100}%` },
  metric: { "creel.scale.metric": ":80/queue", "creel.scale.metric.target": `${FOR_ONE_REPLICA.reported}` },
};
const NAMES = Object.keys(RULES);

/** Three services, each scaled by a different metric. */
class Site {
  readonly world: World;
  readonly load: SimulatedLoad;

  constructor(seed: number) {
    this.world = new World(seed, { managers: 3, workers: 1 });
    this.load = new SimulatedLoad(this.world);
  }

  async start(): Promise<void> {
    const { world } = this;
    await world.setUp();
    const range = {
      "creel.scale.min": `${MIN}`,
      "creel.scale.max": `${MAX}`,
      "creel.scale.down-after": `${DOWN_AFTER_MS}ms`,
    };
    for (const [name, labels] of Object.entries(RULES)) {
      const spec = ServiceSpec.fromPartial({
        name,
        labels: { ...range, ...labels },
        task: { container: { image: "web:1" } },
        mode: { $case: "replicated", value: { replicas: 1 } },
      });
      const created = world.leader()?.control({ kind: { $case: "createService", value: { spec } } });
      if (!created || !(await world.waitFor(created, 10_000))) world.fail(`${name} was not created`);
    }
  }

  replicas(name: string): number {
    const mode = this.world.view()?.serviceByName(name)?.spec.mode;
    return mode?.$case === "replicated" ? mode.value.replicas : Number.NaN;
  }

  /** Kills the leader's daemon, and starts it again a little later. */
  async changeLeader(): Promise<void> {
    const { world } = this;
    await world.advance(30_000, () => world.leader() !== undefined);
    const leader = world.machines.find(({ manager }) => manager?.leading);
    leader?.kill();
    await world.advance(world.randomInt(1_000, 4_000));
    leader?.start();
  }

  /** Fails unless `holds` becomes true for these services within `ms`. */
  async reaches(
    what: string,
    ms: Millis,
    holds: (replicas: number) => boolean,
    names = NAMES,
  ): Promise<void> {
    const isReached = (): boolean => names.every((name) => holds(this.replicas(name)));
    await this.world.advance(ms, isReached);
    if (!isReached())
      this.world.fail(`${what}: the replicas are ${NAMES.map((name) => this.replicas(name))}`);
  }

  /** Fails if a service has a scaling change that matches `isWrong` during `work`. */
  async never(
    what: string,
    isWrong: (change: ScaleChange, name: string) => boolean,
    work: () => Promise<void>,
  ): Promise<void> {
    const { world } = this;
    const since = world.time.now;
    await work();
    await world.advance(30_000, () => world.leader() !== undefined);
    for (const name of NAMES) {
      const changes = world.view()?.serviceByName(name)?.scaling?.changes ?? [];
      const wrong = changes.find((change) => change.at >= since && isWrong(change, name));
      if (wrong) world.fail(`${what}: ${name} went from ${wrong.from} to ${wrong.to}`);
    }
  }
}

const isDown = ({ from, to }: ScaleChange): boolean => to < from;

/** Load steps, waves and spikes, with leader changes and nodes that report no metrics. */
export const followsItsLoad: Scenario = {
  name: "replicas follow steps, waves and spikes of their load, through changes of the leader",
  async run() {
    const site = new Site(Number(process.env.CREEL_TEST_SEED ?? 1));
    const { world, load } = site;
    load.need = () => 0.6;
    await site.start();
    await world.advance(40_000);

    await site.never(
      "short spikes",
      () => true,
      async () => {
        for (let spike = 0; spike < 4; spike++) {
          const start = world.time.now + world.randomInt(0, 2_000);
          load.need = (now) => (now >= start && now < start + 250 ? 6 : 0.6);
          if (spike === 2) await site.changeLeader();
          await world.advance(15_000);
        }
      },
    );

    load.need = () => 6;
    await site.reaches("a tenfold load", 7_000, (replicas) => replicas >= 6, ["requests", "metric"]);
    await site.reaches("a tenfold load", 40_000, (replicas) => replicas >= 6);

    await site.changeLeader();
    load.need = () => 10;
    await site.reaches("a step without a leader", 60_000, (replicas) => replicas * 1.1 >= 10);

    const period = world.randomInt(20_000, 50_000);
    load.need = (now) => 6 + 4 * Math.sin((2 * Math.PI * now) / period);
    // Scaling keeps replicas for the highest median of USUAL_MS (manager/src/features/services/scaling/load/decide.ts). If
    // the wave's period is barely longer than that, each median is the wave's midpoint.
    const fewest = period < 25_000 ? 6 : 7;
    const isTooFew = (change: ScaleChange): boolean => isDown(change) && change.to < fewest;
    await site.never("waves", isTooFew, async () => {
      await world.advance(world.randomInt(0, DOWN_AFTER_MS));
      await site.changeLeader();
      await world.advance(2 * DOWN_AFTER_MS);
    });
    for (const name of NAMES) {
      const changes = world.view()?.serviceByName(name)?.scaling?.changes ?? [];
      const turns = changes.filter(
        (change, i) => !isDown(change) && changes.slice(0, i).slice(-1).some(isDown),
      );
      if (turns.length > 1) world.fail(`${name} swings: ${changes.map(({ to }) => to)}`);
    }

    for (const machine of world.machines) load.silent.add(machine);
    await world.advance(3_000);
    load.need = () => 0.1;
    await site.never(
      "missing numbers",
      () => true,
      () => world.advance(1.5 * DOWN_AFTER_MS),
    );
    const problems = (): string[] =>
      world
        .leader()
        ?.monitor.health()
        .problems.map(({ Kind }) => Kind) ?? [];
    if (problems().filter((kind) => kind === "load-unknown").length !== NAMES.length)
      world.fail(`with missing numbers, the problems are ${problems()}`);
    load.silent.clear();
    await site.never("a load that is low for a short time", isDown, async () => {
      await world.advance(0.7 * DOWN_AFTER_MS);
      await site.changeLeader();
      await world.advance(0.7 * DOWN_AFTER_MS);
    });

    await site.reaches("a low load", 4 * DOWN_AFTER_MS, (replicas) => replicas === MIN);
    await world.advance(15_000);
    const running = world.machines.flatMap(({ engine }) => engine.running()).length;
    if (running !== NAMES.length * MIN || problems().length > 0)
      world.fail(`in the end, ${running} containers run, and the problems are ${problems()}`);
    world.end();
    return world;
  },
};
