import { unary } from "@creel/shared";
import { forwardingProblem, inspectFirewall, inspectIpv6 } from "@creel/shared/firewall";
import { NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import {
  type InspectFirewallReply,
  type NodeFirewallServer,
  NodeFirewallService,
} from "@creel/shared/gen/cluster/v1/site_ports.ts";
import { isPublic } from "@creel/shared/public-address";
import { isReachable, type NodeServer } from "@creel/shared/tls";
import { machineAddresses } from "./addresses.ts";
import { ipv6Addresses } from "./public-addresses.ts";

const CONNECT_TIMEOUT_MS = 3_000;

async function reachable<T>(items: T[], addrOf: (item: T) => string): Promise<T[]> {
  const results = await Promise.all(items.map((item) => isReachable(addrOf(item), CONNECT_TIMEOUT_MS)));
  return items.filter((_, i) => results[i]);
}

/** Serves the RPCs with which managers inspect this node's firewall and probe other nodes' ports from here. */
export function serveNodeFirewall(server: NodeServer, dataPath: string): void {
  const inspect = async (ports: number[]): Promise<InspectFirewallReply> => ({
    ...(await inspectFirewall(ports)),
    forwardingProblem: await forwardingProblem(),
    listening: await reachable(ports, (port) => `127.0.0.1:${port}`),
    publicAddress: [...machineAddresses(), dataPath].find(isPublic),
  });
  const service: NodeFirewallServer = {
    inspect: unary((request) => inspect(request.ports)),
    inspectIpv6: unary(async ({ ports }) => {
      const own = ipv6Addresses();
      const served = ports.filter(({ address }) => (address ? own.includes(address) : own.length > 0));
      return { ports: served.length > 0 ? await inspectIpv6(served) : [] };
    }),
    probe: unary(async (request) => ({ open: await reachable(request.addrs, String) })),
  };
  const managers = [NodeRole.NODE_ROLE_MANAGER];
  server.add(NodeFirewallService, service, { inspect: managers, inspectIpv6: managers, probe: managers });
}
