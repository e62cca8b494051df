// Turns the proxies' counters into the share of requests that have failed.
import type { Millis } from "@creel/shared";
import type { RouteMetrics } from "@creel/shared/api/http-routes";
import type { Counts } from "./error-streak.ts";

/** Static files load even if the application behind them is broken, and a page has many. */
const ASSETS_PER_REQUEST = 20;
/** After a slow but good response, waiting requests are taken for long polling for this long. */
const LONG_POLLING_MS = 3_600_000;
/** A single request may be a long export. */
const MIN_HANGING = 2;

/** A proxy's counters for one route, now and at the previous sample. */
export type Interval = [now: RouteMetrics, before: RouteMetrics | undefined];

/** The visitors of a site that hangs leave long before the proxy would send them a 504. */
const requestsOf = ({ Responses, Abandoned = 0 }: RouteMetrics): number =>
  Responses.reduce((sum, count) => sum + count, Abandoned);
const serverErrorsOf = ({ Responses }: RouteMetrics): number => Responses.at(-1) ?? 0;

/** The traffic of one route. */
export class Traffic {
  #slowAt = -Infinity;

  /** The requests since the previous sample, on all nodes. Those that hang count as errors in each sample. */
  sample(intervals: Interval[], at: Millis): Counts {
    const increase = (counter: (metrics: RouteMetrics) => number): number =>
      intervals.reduce((sum, [now, before]) => {
        // a proxy that was restarted counts from 0
        const isContinued =
          before && requestsOf(before) <= requestsOf(now) && counter(before) <= counter(now);
        return sum + counter(now) - (isContinued ? counter(before) : 0);
      }, 0);
    const serverErrors = increase(serverErrorsOf);
    if (increase(({ Latencies }) => Latencies.at(-1) ?? 0) > serverErrors) this.#slowAt = at;
    const waiting = intervals.reduce(
      (sum, [now, before]) => sum + Math.min(now.Waiting ?? 0, before?.Waiting ?? 0),
      0,
    );
    const hanging = waiting >= MIN_HANGING && at >= this.#slowAt + LONG_POLLING_MS ? waiting : 0;
    const assets = increase(({ Assets = 0 }) => Assets);
    return {
      requests: increase(requestsOf) - assets + Math.floor(assets / ASSETS_PER_REQUEST) + hanging,
      errors: serverErrors + increase(({ Abandoned = 0 }) => Abandoned) + hanging,
    };
  }
}
