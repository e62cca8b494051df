import { type Clock, messageOf, unary } from "@creel/shared";
import {
  type NodePathsServer,
  NodePathsService,
  type TryPathsReply,
} from "@creel/shared/gen/cluster/v1/control.ts";
import { NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import { proxyAddress } from "@creel/shared/kinds/routes";
import { isReachable, type NodeServer, tryPort } from "@creel/shared/tls";
import type { EngineClient } from "@creel/worker";
import { machineAddresses } from "./addresses.ts";
import { isLocal } from "./own-addresses.ts";

const CONNECT_TIMEOUT_MS = 3000;
/** Shorter than the leader's timeout for this node, so that the leader can attribute a hang to the engine. */
const ENGINE_TIMEOUT_MS = 6_500;

/** Serves the RPCs with which managers check this node's connectivity to its peers, its clock and its session. */
export function serveConnectivityChecks(
  server: NodeServer,
  engine: EngineClient,
  dataPath: string,
  clock: Clock,
  isConnected: () => boolean,
): void {
  async function probeConnectivity(addrs: string[]): Promise<TryPathsReply> {
    const [overlays, reached, proxies] = await Promise.all([
      engine.networks.tryPaths({}, { timeoutMs: ENGINE_TIMEOUT_MS }).then(
        ({ paths, encrypted }) => ({ overlay: paths, encrypted }),
        (error: unknown) => ({ overlay: [], encrypted: [], engineError: messageOf(error) }),
      ),
      Promise.all(addrs.map((addr) => isReachable(addr, CONNECT_TIMEOUT_MS))),
      Promise.all(addrs.map((addr) => tryPort(proxyAddress(addr), CONNECT_TIMEOUT_MS))),
    ]);
    return {
      ...overlays,
      unreachable: addrs.filter((_, i) => !reached[i]),
      proxyBlocked: addrs.filter((_, i) => reached[i] && proxies[i] === "blocked"),
      now: clock.now(),
      addresses: machineAddresses(),
      behindNat: !isLocal(dataPath),
    };
  }
  const service: NodePathsServer = {
    clock: (_, done) => done(null, { now: Math.round(clock.now()) }),
    session: (_, done) => done(null, { connected: isConnected() }),
    try: unary((request) => probeConnectivity(request.addrs)),
  };
  server.add(NodePathsService, service, {
    clock: [NodeRole.NODE_ROLE_MANAGER],
    session: [NodeRole.NODE_ROLE_MANAGER],
    try: [NodeRole.NODE_ROLE_MANAGER],
  });
}
