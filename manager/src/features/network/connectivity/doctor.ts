// The on-demand connectivity test of `creel doctor --cluster`.

import {
  type Clock,
  createPromiseClient,
  messageOf,
  type NodeCheck,
  type PathCheck,
  Semaphore,
} from "@creel/shared";
import {
  NodePathsClient,
  type NodePathsServer,
  NodePathsService,
  type TryPathsReply,
} from "@creel/shared/gen/cluster/v1/control.ts";
import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { OverlayPath } from "@creel/shared/gen/engine/v1/network.ts";
import { tunnelPort } from "@creel/shared/kinds/node-problems";
import { proxyAddress } from "@creel/shared/kinds/routes";
import { hostnameOf } from "@creel/shared/node-name";
import { connect, type IdentitySource, isReachable } from "@creel/shared/tls";
import { nodeAddress } from "../../../cluster/grpc/addresses.ts";
import { isDown, type StoreView } from "../../../state/store/mod.ts";

const CONNECT_TIMEOUT_MS = 3000;
const TIMEOUT_MS = 15_000;
const CONCURRENCY = 32;

/** Probes connectivity between all nodes that are not down. */
export async function tryPaths(
  view: StoreView,
  identity: IdentitySource,
  clock: Clock,
): Promise<NodeCheck[]> {
  const nodes = view.nodes();
  const up = nodes.filter((node) => !isDown(node) && nodeAddress(node) !== "");
  const port = view.cluster().dataPathPort || 4789;
  const isEncrypted = view.ingressNetwork()?.encrypted;
  const semaphore = new Semaphore(CONCURRENCY);

  const replies = new Map<string, TryPathsReply>();

  async function probeFrom(node: Node): Promise<Partial<NodeCheck>> {
    const addr = nodeAddress(node);
    if (!up.includes(node)) return { Error: "it is down" };
    if (!(await isReachable(addr, CONNECT_TIMEOUT_MS)))
      return { Error: `this manager cannot connect to ${addr}` };
    using client = connect(NodePathsClient, addr, identity, { nodeId: node.id });
    try {
      const calls = createPromiseClient<NodePathsServer>(client, NodePathsService, addr, TIMEOUT_MS);
      const reply = await calls.try({ addrs: up.filter((other) => other !== node).map(nodeAddress) });
      if (reply.engineError !== undefined) return { Error: reply.engineError };
      const requestedAt = clock.now();
      const { now } = await calls.clock({});
      replies.set(node.id, reply);
      return {
        BehindNAT: reply.behindNat,
        Addresses: reply.addresses,
        ClockOffsetMs: Math.round(now - Math.min(Math.max(now, requestedAt), clock.now())),
      };
    } catch (error) {
      return { Error: messageOf(error) };
    }
  }

  const check = async (node: Node): Promise<NodeCheck> => ({
    ID: node.id,
    Hostname: hostnameOf(node),
    Version: node.description?.engineVersion ?? "",
    Addr: nodeAddress(node),
    DataPath: `${node.dataPathAddr}:${isEncrypted ? tunnelPort(port) : port}`,
    SeenFrom: node.status?.addr ?? "",
    BehindNAT: false,
    Paths: [],
    ...(await semaphore.run(() => probeFrom(node))),
  });
  const checks = await Promise.all(nodes.map(check));
  return checks.map((each) => {
    const [from, reply] = [view.node(each.ID), replies.get(each.ID)];
    if (!from || !reply) return each;
    const others = up.filter(({ id }) => id !== from.id);
    return { ...each, Paths: others.map((to) => pathCheck([from, reply], [to, replies.get(to.id)], port)) };
  });
}

/** Combines the replies of two nodes into the result for one direction. */
function pathCheck(
  [from, { overlay, encrypted, unreachable, proxyBlocked }]: [Node, TryPathsReply],
  [to, other]: [Node, TryPathsReply | undefined],
  port: number,
): PathCheck {
  const [path, back] = [pathTo(to, overlay), pathTo(from, other?.overlay)];
  const arePingsDropped = path?.passed === 0 && path.isHeard && back && (back.passed > 0 || back.isHeard);
  const isTunnelBlocked = pathTo(to, encrypted)?.passed === 0 && pathTo(from, other?.encrypted);
  return {
    To: to.id,
    Connects: !unreachable.includes(nodeAddress(to)),
    ...(proxyBlocked.includes(nodeAddress(to)) && { BlockedProxy: proxyAddress(nodeAddress(to)) }),
    ...(path && {
      Overlay: { MTU: path.mtu, Passed: path.passed, ...(arePingsDropped && { PingsDropped: true }) },
    }),
    ...(isTunnelBlocked && { BlockedTunnel: `${to.dataPathAddr}:${tunnelPort(port)}` }),
  };
}

function pathTo(node: Node, paths: OverlayPath[] = []): OverlayPath | undefined {
  // Take the best result: a former node with the same address never responds.
  return paths
    .filter(({ dataPathAddr }) => dataPathAddr === node.dataPathAddr)
    .sort((a, b) => b.passed - a.passed)[0];
}
