// The proxies' counters and the RPC that reads each. The RPCs stay separate for compatibility with released nodes.
import type { RouteMetrics } from "@creel/shared/api/http-routes";
import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import {
  type CanaryCounts,
  type NodeChecksServer,
  NodeChecksService,
  type Visits,
} from "@creel/shared/gen/cluster/v1/probation.ts";
import {
  type NodeProxyServer,
  NodeProxyService,
  type ProxyLogRequest,
  type ProxyReport,
} from "@creel/shared/gen/cluster/v1/routes.ts";
import {
  type ActivityReport,
  type NodeActivityServer,
  NodeActivityService,
} from "@creel/shared/gen/cluster/v1/sleep.ts";
import { nodeAddress } from "../../cluster/grpc/addresses.ts";
import { canProbeTasks } from "../../state/store/mod.ts";
import type { Counter } from "./sampler.ts";

/** A proxy's problems, and its cumulative metrics by route id. */
export type RouteReport = Omit<ProxyReport, "metrics"> & { routes: Map<string, RouteMetrics> };

const hasProxy = (node: Node): boolean => Boolean(node.description?.proxyKey);

/** Whether the node can be queried for services' open requests. */
export function countsRequests(node: Node): boolean {
  return nodeAddress(node) !== "";
}

/** Responses by route, for `creel status` and `creel route`. */
export const routeCounter = (timeoutMs: number): Counter<NodeProxyServer, RouteReport> => ({
  service: NodeProxyService,
  timeoutMs,
  isServedBy: hasProxy,
  async read(calls) {
    const { metrics, ...report } = await calls.report({});
    const routes: RouteMetrics[] = JSON.parse(metrics || "[]");
    return { ...report, routes: new Map(routes.map((each) => [each.Route, each])) };
  },
});

/** Open requests by service, for autoscaling and sleep. */
export const activityCounter = (serviceIds: string[]): Counter<NodeActivityServer, ActivityReport> => ({
  service: NodeActivityService,
  timeoutMs: 2_000,
  isServedBy: countsRequests,
  read: (calls) => calls.report({ serviceIds }),
});

/** Requests and errors by task, for rollouts. */
export const VISIT_COUNTER: Counter<NodeChecksServer, Record<string, Visits>> = {
  service: NodeChecksService,
  timeoutMs: 3_000,
  isServedBy: canProbeTasks,
  read: async (calls) => (await calls.countVisits({})).tasks,
};

/** Both versions' requests of the last ten minutes by service id, for a canary. */
export const canaryCounter = (id: string): Counter<NodeChecksServer, Record<string, CanaryCounts>> => ({
  service: NodeChecksService,
  timeoutMs: 3_000,
  isServedBy: hasProxy,
  read: async (calls) => (await calls.countCanary({ id })).services,
});

/** The last lines of the access log. */
export const accessLog = (request: ProxyLogRequest): Counter<NodeProxyServer, string[]> => ({
  service: NodeProxyService,
  timeoutMs: 8_000,
  isServedBy: hasProxy,
  read: async (calls) => (await calls.log(request)).lines,
});
