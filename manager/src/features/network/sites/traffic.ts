// Turns the proxies' counters into the share of requests that have failed.
import type { Millis } from "@creel/shared";
import type { RouteMetrics } from "@creel/shared/api/http-routes";
import type { Counts } from "./error-streak.ts";

/** Asset requests are weighted down: a page has many, and static files load even if the application is broken. */
const ASSETS_PER_REQUEST = 20;
/** After a slow but successful response, waiting requests are treated as long polling for this long. */
const LONG_POLLING_MS = 3_600_000;
/** A single request may be a long export. */
const MIN_HANGING = 2;

/** A proxy's counters for one route, now and at the previous sample. */
export type Interval = [now: RouteMetrics, before: RouteMetrics | undefined];

/** Includes abandoned requests: visitors of a hanging site leave long before the proxy would return a 504. */
const requestsOf = ({ Responses, Abandoned = 0 }: RouteMetrics): number =>
  Responses.reduce((sum, count) => sum + count, Abandoned);
const serverErrorsOf = ({ Responses }: RouteMetrics): number => Responses.at(-1) ?? 0;

/** The traffic of one route. */
export class Traffic {
  #slowAt = -Infinity;

  /** Counts the requests on all nodes since the previous sample. A hanging request counts as an error in every sample. */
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
