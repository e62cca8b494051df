import { LATENCY_BOUNDS, type RouteMetrics } from "@creel/shared/api/http-routes";
import type { Sample, Scrape } from "./scrape.ts";

/** Adds the per-route request metrics of this node's proxy. */
export function addRouteMetrics(scrape: Scrape, routes: RouteMetrics[]): void {
  scrape.counter(
    "creel_route_requests_total",
    "Responses of a route, by status class",
    routes.flatMap(({ Route, Responses }) =>
      Responses.map((count, i): Sample => [{ route: Route, status: `${i + 1}xx` }, count]),
    ),
  );
  scrape.counter(
    "creel_route_retries_total",
    "Requests retried on another task or connection",
    routes.map(({ Route, Retries }) => [{ route: Route }, Retries]),
  );
  scrape.counter(
    "creel_route_dropped_total",
    "Requests whose client left before the response began",
    routes.map(({ Route, Dropped = 0 }) => [{ route: Route }, Dropped]),
  );
  scrape.histogram(
    "creel_route_request_duration_seconds",
    "Time until a route's response headers",
    LATENCY_BOUNDS,
    routes.map(({ Route, Latencies, LatencySeconds }) => ({
      labels: { route: Route },
      counts: Latencies,
      sum: LatencySeconds,
    })),
  );
}
