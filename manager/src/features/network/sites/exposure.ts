// Checks whether visitors can connect to each node, by inspecting its firewall rules and probing it from another node.
import { type Logger, messageOf, type PromiseClient } from "@creel/shared";
import type { NodeExposure } from "@creel/shared/api/http-routes";
import { firewallAdvice, portsText } from "@creel/shared/firewall";
import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import {
  type InspectFirewallReply,
  type NodeFirewallServer,
  NodeFirewallService,
} from "@creel/shared/gen/cluster/v1/site_ports.ts";
import { httpSettings } from "@creel/shared/kinds/routes";
import { hostnameOf } from "@creel/shared/node-name";
import type { NodeConnector } from "@creel/shared/tls";
import { nodeAddress, openNode, peerHost } from "../../../cluster/grpc/addresses.ts";
import { isReady, type StoreView } from "../../../state/store/mod.ts";
import { hostsWithHttps } from "./certificates.ts";
import { claimsOf, HTTP_PORT, HTTPS_PORT, publisherOf } from "./claims.ts";

const TIMEOUT_MS = 15_000;

type Inspected = InspectFirewallReply & { node: Node };

/** The ports on which the proxies serve the present routes. */
export function routePorts(view: StoreView): number[] {
  if (claimsOf(view).served.size === 0) return [];
  const hasHttps = hostsWithHttps(view).length > 0;
  return [HTTP_PORT, ...(hasHttps ? [HTTPS_PORT] : [])].filter((port) => !publisherOf(view, port));
}

/** Whether visitors come through a load balancer or CDN, in which case the nodes may deliberately block everyone else. */
export function isBehindProxies(view: StoreView): boolean {
  return httpSettings(view).trustedProxies.length > 0;
}

/** Checks all ready nodes. */
export async function checkExposure(
  view: StoreView,
  peers: NodeConnector,
  logger: Logger,
): Promise<NodeExposure[]> {
  const ports = routePorts(view);
  if (ports.length === 0) return [];

  async function callNode<T>(
    node: Node,
    call: (calls: PromiseClient<NodeFirewallServer>) => Promise<T>,
  ): Promise<T[]> {
    try {
      using peer = openNode<NodeFirewallServer>(peers, NodeFirewallService, node, TIMEOUT_MS);
      return [await call(peer.calls)];
    } catch (error) {
      logger.debug({ node: node.id, error: messageOf(error) }, "a node has not checked the ports of routes");
      return [];
    }
  }

  async function unreachablePorts(from: Node, to: Node, host: string, tried: number[]): Promise<number[]> {
    if (from === to || tried.length === 0) return [];
    const addrs = [nodeAddress(to), ...tried.map((port) => `${host}:${port}`)];
    const [reply] = await callNode(from, (calls) => calls.probe({ addrs }));
    // if the cluster port is unreachable too, this is a connectivity problem, which is reported elsewhere
    if (!reply?.open.includes(nodeAddress(to))) return [];
    return tried.filter((port) => !reply.open.includes(`${host}:${port}`));
  }

  async function evaluate(own: Inspected, other: Inspected): Promise<NodeExposure> {
    const { node, closed, restricted, listening, publicAddress } = own;
    const name = hostnameOf(node);
    const isExpectedOpen = (port: number): boolean =>
      !isBehindProxies(view) && !closed.includes(port) && !restricted.includes(port);
    // probe the public address only from a node that has one; other nodes may lack Internet access
    const host = (other.publicAddress && publicAddress) || peerHost(nodeAddress(node));
    const blocked = await unreachablePorts(other.node, node, host, listening.filter(isExpectedOpen));
    const causes = [
      closed.length > 0 && `${own.firewall} closes ${portsText(closed)} of ${name}: ${firewallAdvice(own)}`,
      blocked.length > 0 &&
        `${hostnameOf(other.node)} cannot connect to ${portsText(blocked)} of ${name} at ${host}: check your provider's firewall or security group`,
      own.forwardingProblem && `on ${name}, ${own.forwardingProblem}`,
    ].filter(Boolean);
    return {
      NodeID: node.id,
      Hostname: name,
      PublicAddress: publicAddress,
      Open: listening.filter((port) => isExpectedOpen(port) && !blocked.includes(port)),
      Closed: ports.filter((port) => closed.includes(port) || blocked.includes(port)),
      Cause: causes.join("; ") || undefined,
    };
  }

  const nodes = view
    .nodes()
    .filter(isReady)
    .sort((a, b) => (hostnameOf(a) < hostnameOf(b) ? -1 : 1));
  const inspect = (node: Node): Promise<Inspected[]> =>
    callNode(node, async (calls) => ({ ...(await calls.inspect({ ports })), node }));
  const all = (await Promise.all(nodes.map(inspect))).flat();
  const unresponsive = nodes.filter((node) => !all.some((each) => each.node === node));
  return [
    ...(await Promise.all(all.map((each, i) => evaluate(each, all.at(i - 1) ?? each)))),
    ...unresponsive.map((node) => ({
      NodeID: node.id,
      Hostname: hostnameOf(node),
      Open: [],
      Closed: [],
      Unchecked: true,
    })),
  ];
}
