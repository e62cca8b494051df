import { join } from "node:path";
import type { ClusterBackend, EventHub } from "@creel/api";
import { shownServers } from "@creel/bus";
import type { BusOptions } from "@creel/bus/options";
import type { Clock, Logger, Random } from "@creel/shared";
import type { BusProblem } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { EngineClient } from "@creel/worker";
import { ClusterEvents } from "./cluster-events.ts";
import { Logs } from "./logs.ts";
import type { Names } from "./names.ts";
import { droppedMessage, followNodeEvents } from "./node-events.ts";
import { Positions } from "./positions.ts";
import { Publisher } from "./publisher.ts";
import { publishStats } from "./stats.ts";
import { queueUnsent, saveUnsent } from "./unsent.ts";

const LASTING_MS = 10_000;

export interface BusDependencies {
  dataRoot: string;
  /** Names a node that is in no cluster. */
  engineId: string;
  engine: Pick<EngineClient, "containers">;
  cluster: Pick<ClusterBackend, "local" | "onEvent"> & { member?: { manager?: { leading: boolean } } };
  events: EventHub;
  clock: Clock;
  random: Random;
  logger: Logger;
}

/** The running publication of events, logs and stats. */
export interface Bus {
  readonly options: BusOptions;
  /** Problems, for `docker info` and `creel doctor`. */
  warnings(): string[];
  /** For `creel status`: the problem, once it has lasted longer than a reconnect. */
  lastingProblem(): BusProblem | undefined;
  stop(): Promise<void>;
}

/** Publishes what happens on this node, and in the cluster if this node leads it. Never fails: problems are reported later. */
export function startBus(bus: BusOptions, dependencies: BusDependencies): Bus {
  const { dataRoot, engineId, engine, cluster, events, clock, random } = dependencies;
  const { containers } = engine;
  const logger = dependencies.logger.child({ part: "bus" });
  const names: Names = () => ({
    cluster: bus.cluster || cluster.local().clusterId || engineId,
    node: cluster.local().id || engineId,
  });
  const publisher = new Publisher({
    bus,
    node: () => names().node,
    dropped: (count) => droppedMessage(count, names(), clock.now()),
    clock,
    random,
    logger,
  });
  const positions = new Positions(join(dataRoot, "bus.json"), clock, logger);
  const abort = new AbortController();
  const { signal } = abort;
  const common = { containers, publisher, positions, names, clock, logger };
  const publishes = new Set(bus.publish);
  const logs = publishes.has("logs") ? new Logs(common) : undefined;
  const isLeading = () => cluster.member?.manager?.leading;
  const clusterEvents = publishes.has("events")
    ? new ClusterEvents({ publisher, names, isLeading, clock })
    : undefined;
  const unsubscribe = cluster.onEvent((event) => clusterEvents?.add(event));
  const unsentFile = join(dataRoot, "bus-unsent.json");
  if (clusterEvents) queueUnsent(unsentFile, publisher, logger);
  publisher.start();
  logs?.start();
  const work = [
    followNodeEvents(
      {
        ...common,
        events,
        publishes: publishes.has("events"),
        onContainerEvent: (event) => logs?.onEvent(event),
      },
      signal,
    ),
  ];
  if (publishes.has("stats") && bus.statsIntervalMs > 0)
    work.push(publishStats(common, bus.statsIntervalMs, signal));
  let since: number | undefined;
  return {
    options: bus,
    lastingProblem() {
      const { problem } = publisher;
      since = problem === "" ? undefined : (since ?? clock.now());
      return since !== undefined && clock.now() - since >= LASTING_MS ? { text: problem, since } : undefined;
    },
    warnings: () =>
      publisher.problem === "" ? [] : [`WARNING: bus ${shownServers(bus)}: ${publisher.problem}`],
    async stop() {
      unsubscribe();
      clusterEvents?.stop();
      abort.abort();
      await logs?.stop();
      await Promise.all(work);
      await saveUnsent(unsentFile, await publisher.stop(), logger);
      await positions.save();
    },
  };
}
