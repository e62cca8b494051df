import { toGrpc } from "@creel/shared";
import { NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import { type NodeChecksServer, NodeChecksService } from "@creel/shared/gen/cluster/v1/probation.ts";
import { type NodeProxyServer, NodeProxyService } from "@creel/shared/gen/cluster/v1/routes.ts";
import { type NodeActivityServer, NodeActivityService } from "@creel/shared/gen/cluster/v1/sleep.ts";
import type { NodeServer } from "@creel/shared/tls";
import type { EngineClient } from "@creel/worker";
import { filterRunningTasks, listeningPorts } from "./local-tasks.ts";
import type { ProxySupervisor } from "./supervisor.ts";

/** Serves the RPCs with which managers query this node's proxy and probe its tasks. */
export function serveProxy(server: NodeServer, proxy: ProxySupervisor, engine: EngineClient): void {
  const service: NodeProxyServer = {
    report: (_, done) =>
      proxy.report().then(
        (report) => done(null, report),
        (error: unknown) => done(toGrpc(error)),
      ),
    log: ({ request }, done) =>
      proxy.lastRequests(request.host, request.lines).then(
        (lines) => done(null, { lines }),
        (error: unknown) => done(toGrpc(error)),
      ),
  };
  const managers = [NodeRole.NODE_ROLE_MANAGER];
  server.add(NodeProxyService, service, { report: managers, log: managers });
  const checks: NodeChecksServer = {
    ask: ({ request }, done) =>
      proxy.checks.ask(request).then(
        (answers) => done(null, { answers }),
        (error: unknown) => done(toGrpc(error)),
      ),
    reach: ({ request }, done) =>
      proxy.checks.reach(request).then(
        (obstacle) => done(null, { obstacle }),
        (error: unknown) => done(toGrpc(error)),
      ),
    whichRun: ({ request }, done) =>
      filterRunningTasks(request.ids, engine).then((ids) => done(null, { ids })),
    listeningPorts: ({ request }, done) =>
      listeningPorts(request.taskId, engine).then(
        (ports) => done(null, { ports }),
        (error: unknown) => done(toGrpc(error)),
      ),
    countVisits: (_, done) =>
      proxy.visits().then(
        (tasks) => done(null, { tasks }),
        (error: unknown) => done(toGrpc(error)),
      ),
  };
  server.add(NodeChecksService, checks, {
    ask: managers,
    reach: managers,
    whichRun: managers,
    listeningPorts: managers,
    countVisits: managers,
  });
  const activity: NodeActivityServer = {
    report: ({ request }, done) =>
      proxy.activity.report(request.serviceIds).then(
        (report) => done(null, report),
        (error: unknown) => done(toGrpc(error)),
      ),
    awaitDemand: ({ request }, done) =>
      proxy.activity.awaitDemand(request.known, request.wait).then((demand) => done(null, demand)),
  };
  server.add(NodeActivityService, activity, { report: managers, awaitDemand: managers });
}
