import { unary } from "@creel/shared";
import { NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import { type NodeChecksServer, NodeChecksService } from "@creel/shared/gen/cluster/v1/probation.ts";
import { type NodeProxyServer, NodeProxyService } from "@creel/shared/gen/cluster/v1/routes.ts";
import { type NodeActivityServer, NodeActivityService } from "@creel/shared/gen/cluster/v1/sleep.ts";
import type { NodeServer } from "@creel/shared/tls";
import type { EngineClient } from "@creel/worker";
import { filterRunningTasks } from "./local-tasks.ts";
import type { ProxySupervisor } from "./supervisor.ts";

/** Serves the RPCs with which managers query this node's proxy and probe its tasks. */
export function serveProxy(server: NodeServer, proxy: ProxySupervisor, engine: EngineClient): void {
  const service: NodeProxyServer = {
    report: unary(() => proxy.report()),
    log: unary(async (request) => ({ lines: await proxy.lastRequests(request.host, request.lines) })),
  };
  const managers = [NodeRole.NODE_ROLE_MANAGER];
  server.add(NodeProxyService, service, { report: managers, log: managers });
  const checks: NodeChecksServer = {
    ask: unary(async (request) => ({ answers: await proxy.checks.probeSeries(request) })),
    whichRun: unary(async (request) => ({ ids: await filterRunningTasks(request.ids, engine) })),
    countVisits: unary(async () => ({ tasks: await proxy.visits() })),
    countCanary: unary(async (request) => ({ services: await proxy.canaryCounts(request.id) })),
  };
  server.add(NodeChecksService, checks, {
    ask: managers,
    whichRun: managers,
    countVisits: managers,
    countCanary: managers,
  });
  const activity: NodeActivityServer = {
    report: unary((request) => proxy.activity.report(request.serviceIds)),
    awaitDemand: unary((request) => proxy.activity.awaitDemand(request.known, request.wait)),
  };
  server.add(NodeActivityService, activity, { report: managers, awaitDemand: managers });
}
