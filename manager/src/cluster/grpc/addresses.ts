import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { NodeConnection, NodeConnector } from "@creel/shared/tls";
import type { ServiceDefinition } from "@grpc/grpc-js";

const DEFAULT_PORT = 2377;

/** The IP address in what gRPC calls a peer: `10.0.0.1:4711`, `[::1]:4711`. */
export function peerHost(peer: string): string {
  const host = peer
    .replace(/^(dns|ipv4|ipv6):/, "")
    .replace(/:\d+$/, "")
    .replace(/^\[|\]$/g, "");
  return host.replace(/^::ffff:/, "");
}

/** host:port at which a node serves other nodes; empty while it is unknown. */
export function nodeAddress(node: Node): string {
  if (node.manager) return node.manager.addr;
  const host = node.status?.addr ?? "";
  if (host === "") return "";
  return `${host.includes(":") ? `[${host}]` : host}:${node.description?.port || DEFAULT_PORT}`;
}

/** Connects to a service of a node, at its address. */
export function openNode<Server>(
  peers: NodeConnector,
  service: ServiceDefinition,
  node: Node,
  timeoutMs: number,
): NodeConnection<Server> {
  return peers.open(service, nodeAddress(node), { nodeId: node.id }, timeoutMs);
}
