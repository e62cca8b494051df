import { toGrpc } from "@creel/shared";
import { NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import { type NodeProxyServer, NodeProxyService } from "@creel/shared/gen/cluster/v1/routes.ts";
import type { NodeServer } from "@creel/shared/tls";
import type { ProxySupervisor } from "./supervisor.ts";

/** Lets managers ask about this node's proxy. */
export function serveProxy(server: NodeServer, proxy: ProxySupervisor): void {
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
}
