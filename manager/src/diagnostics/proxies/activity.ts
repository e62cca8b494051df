// The requests of services, as the nodes' proxies count them.

import type { Millis } from "@creel/shared";
import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { ActivityReport, ServiceActivity } from "@creel/shared/gen/cluster/v1/sleep.ts";
import type { NodeConnector } from "@creel/shared/tls";
import type { ControllerContext } from "../../orchestration/controllers/controller.ts";
import { isDown } from "../../state/store/mod.ts";
import { activityCounter } from "./counters.ts";
import { type Sample, sampleProxies } from "./sampler.ts";

/** A mean over a longer time says nothing about the present. */
const MAX_MEAN_MS = 30_000;

/** One service's requests on all nodes that have answered. */
export interface Activity {
  /** The mean number of open requests since the reading before, or else the present one. Waiting ones and WebSockets count. */
  inFlight: number;
  /** For how long no request has been open. */
  idleMs: number;
  /** The number of the sleep that all proxies know of, and during which they have had no request; otherwise 0. */
  quietSleep: number;
  /** Whether each node that is not down has counted all of its requests. If not, there may be more. */
  isComplete: boolean;
}

/** What the nodes have said at one time. */
export interface ActivityReading {
  /** Whether all nodes that are not down have answered, and count all requests. */
  isComplete: boolean;
  /** Those that have not, or do not. */
  silentNodes: Node[];
  /** By the ids of services; without those that no proxy knows. */
  services: Map<string, Activity>;
}

type Context = Pick<ControllerContext, "view" | "signal" | "clock" | "logger">;

/** Asks the proxies for one term of leadership. Each reader needs its own, as means go from one reading to the next. */
export class ProxyActivity {
  readonly #peers: NodeConnector;
  #last: Sample<ActivityReport>[] = [];

  constructor(peers: NodeConnector) {
    this.#peers = peers;
  }

  async read(context: Context, serviceIds: string[]): Promise<ActivityReading> {
    const nodes = context
      .view()
      .nodes()
      .filter((node) => !isDown(node));
    const io = { ...context, peers: this.#peers };
    const samples = await sampleProxies(io, activityCounter(serviceIds), nodes, this.#last);
    this.#last = samples;
    const services = new Map<string, Activity>();
    for (const id of serviceIds) {
      const activity = sumOf(id, samples);
      if (activity) services.set(id, activity);
    }
    const silentNodes = samples.filter(({ value }) => !value?.isComplete).map(({ node }) => node);
    return { isComplete: silentNodes.length === 0, silentNodes, services };
  }
}

function sumOf(id: string, samples: Sample<ActivityReport>[]): Activity | undefined {
  const counts = samples.flatMap(({ at, value, before }) => {
    const now = value?.services[id];
    return now ? [{ ...now, mean: meanOf(now, before?.value?.services[id], at - (before?.at ?? at)) }] : [];
  });
  const [first] = counts;
  if (!first) return undefined;
  const isComplete = counts.length === samples.length && samples.every(({ value }) => value?.isComplete);
  const isQuiet = ({ inFlight, relayed, sleep, isDemanded }: ServiceActivity): boolean =>
    inFlight + relayed === 0 && sleep === first.sleep && !isDemanded;
  return {
    inFlight: counts.reduce((sum, { mean }) => sum + mean, 0),
    idleMs: counts.reduce((least, { idle }) => Math.min(least, idle), first.idle),
    quietSleep: isComplete && counts.every(isQuiet) ? first.sleep : 0,
    isComplete,
  };
}

/** A proxy that was restarted counts from 0. */
function meanOf(now: ServiceActivity, before: ServiceActivity | undefined, ms: Millis): number {
  const isContinued = before !== undefined && before.busy <= now.busy && ms > 0 && ms <= MAX_MEAN_MS;
  return isContinued ? (now.busy - before.busy) / ms : now.inFlight;
}
