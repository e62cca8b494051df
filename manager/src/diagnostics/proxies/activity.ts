// Aggregates per-service request activity from the nodes' proxies.

import type { Millis } from "@creel/shared";
import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { ActivityReport, ServiceActivity } from "@creel/shared/gen/cluster/v1/sleep.ts";
import type { ControllerContext } from "../../orchestration/controllers/controller.ts";
import { isDown } from "../../state/store/mod.ts";
import { activityCounter } from "./counters.ts";
import { type Sample, sampleProxies } from "./sampler.ts";

/** A mean over a longer interval is too stale to use. */
const MAX_MEAN_MS = 30_000;

/** One service's requests, summed over the nodes that responded. */
export interface Activity {
  /** Mean open requests since the previous reading, or else the current count. Includes queued requests and WebSockets. */
  inFlight: number;
  /** For how long no request has been open. */
  idleMs: number;
  /** The sequence number of the sleep, if all proxies agree on it and saw no request during it; otherwise 0. */
  quietSleep: number;
  /** Whether each node that is not down has counted all of its requests. If not, there may be more. */
  isComplete: boolean;
}

/** The result of polling all nodes once. */
export interface ActivityReading {
  /** Whether every node that is not down responded. */
  isComplete: boolean;
  /** Nodes that did not respond. */
  silentNodes: Node[];
  /** By service id. Omits services that no proxy knows. */
  services: Map<string, Activity>;
}

/** Polls the proxies during one leadership term. Each consumer needs its own instance, since means span consecutive reads. */
export class ProxyActivity {
  #last: Sample<ActivityReport>[] = [];

  async read(context: ControllerContext, serviceIds: string[]): Promise<ActivityReading> {
    const nodes = context
      .view()
      .nodes()
      .filter((node) => !isDown(node));
    const samples = await sampleProxies(context, activityCounter(serviceIds), nodes, this.#last);
    this.#last = samples;
    const services = new Map<string, Activity>();
    for (const id of serviceIds) {
      const activity = aggregateActivity(id, samples);
      if (activity) services.set(id, activity);
    }
    const silentNodes = samples.filter(({ value }) => !value).map(({ node }) => node);
    return { isComplete: silentNodes.length === 0, silentNodes, services };
  }
}

function aggregateActivity(id: string, samples: Sample<ActivityReport>[]): Activity | undefined {
  const counts = samples.flatMap(({ at, value, before }) => {
    const now = value?.services[id];
    return now
      ? [{ ...now, mean: meanInFlight(now, before?.value?.services[id], at - (before?.at ?? at)) }]
      : [];
  });
  const [first] = counts;
  if (!first) return undefined;
  const isComplete = counts.length === samples.length;
  const isQuiet = ({ inFlight, relayed, sleep, isDemanded }: ServiceActivity): boolean =>
    inFlight + relayed === 0 && sleep === first.sleep && !isDemanded;
  return {
    inFlight: counts.reduce((sum, { mean }) => sum + mean, 0),
    idleMs: counts.reduce((least, { idle }) => Math.min(least, idle), first.idle),
    quietSleep: isComplete && counts.every(isQuiet) ? first.sleep : 0,
    isComplete,
  };
}

/** Falls back to the current count if the counters are not comparable, as after a proxy restart resets them. */
function meanInFlight(now: ServiceActivity, before: ServiceActivity | undefined, ms: Millis): number {
  const isContinued = before !== undefined && before.busy <= now.busy && ms > 0 && ms <= MAX_MEAN_MS;
  return isContinued ? (now.busy - before.busy) / ms : now.inFlight;
}
