// Arithmetic on the proxy's cumulative counters of responses.
import type { ResponseMetrics, RouteMetrics } from "@creel/shared/api/http-routes";
import type { RequestCounts } from "@creel/shared/gen/cluster/v1/usage.ts";

/** The counters of a node's proxy. Only routes and tasks that have had requests are listed. */
export interface ProxyMetrics {
  /** The requests that have arrived at this node. */
  routes: RouteMetrics[];
  /** By the ids of this node's tasks: their requests, wherever they have arrived. */
  tasks: Map<string, ResponseMetrics>;
}

export function countsOf({ Responses, LatencySeconds }: ResponseMetrics): RequestCounts {
  return {
    requests: Responses.reduce((a, b) => a + b, 0),
    errors: Responses.at(-1) ?? 0,
    seconds: LatencySeconds,
  };
}

export function addResponses(a: ResponseMetrics, b: ResponseMetrics | undefined): ResponseMetrics {
  return combine(a, b, 1);
}

/** The increase since an earlier reading. Counters that have dropped belong to a new proxy, and have started at 0. */
export function responsesSince(now: ResponseMetrics, earlier: ResponseMetrics | undefined): ResponseMetrics {
  const increase = combine(now, earlier, -1);
  return [...increase.Responses, ...increase.Latencies].some((count) => count < 0) ? now : increase;
}

function combine(a: ResponseMetrics, b: ResponseMetrics | undefined, sign: 1 | -1): ResponseMetrics {
  return {
    Responses: a.Responses.map((count, i) => count + sign * (b?.Responses[i] ?? 0)),
    Latencies: a.Latencies.map((count, i) => count + sign * (b?.Latencies[i] ?? 0)),
    LatencySeconds: a.LatencySeconds + sign * (b?.LatencySeconds ?? 0),
  };
}
