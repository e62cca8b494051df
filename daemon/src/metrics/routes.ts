import { LATENCY_BOUNDS, type RouteMetrics } from "@creel/shared/api/http-routes";
import type { Sample, Scrape } from "./scrape.ts";

/** The requests that have arrived at this node. */
export function addRouteMetrics(scrape: Scrape, routes: RouteMetrics[]): void {
  scrape.counter(
    "creel_route_requests_total",
    "Answers of a route, by the class of their status",
    routes.flatMap(({ Route, Responses }) =>
      Responses.map((count, i): Sample => [{ route: Route, status: `${i + 1}xx` }, count]),
    ),
  );
  scrape.counter(
    "creel_route_retries_total",
    "Attempts that were repeated on another task or connection",
    routes.map(({ Route, Retries }) => [{ route: Route }, Retries]),
  );
  scrape.histogram(
    "creel_route_request_duration_seconds",
    "Time until the header of a route's answer",
    LATENCY_BOUNDS,
    routes.map(({ Route, Latencies, LatencySeconds }) => ({
      labels: { route: Route },
      counts: Latencies,
      sum: LatencySeconds,
    })),
  );
}
