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
import { type Node, NodeState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { proxyAddress } from "@creel/shared/kinds/routes";
import { hostnameOf } from "@creel/shared/node-name";
import { connect, type IdentitySource, isReachable } from "@creel/shared/tls";
import { status } from "@grpc/grpc-js";
import { nodeAddress } from "../grpc/addresses.ts";
import type { StoreView } from "../store/mod.ts";

const CONNECT_TIMEOUT_MS = 3000;
const TIMEOUT_MS = 15_000;
/** Nodes that try their paths at the same time. */
const AT_ONCE = 32;

/** Has each node try its paths to the others that are not down. */
export async function tryPaths(
  view: StoreView,
  identity: IdentitySource,
  clock: Clock,
): Promise<NodeCheck[]> {
  const nodes = [...view.nodes()];
  const up = nodes.filter(
    (node) => node.status?.state !== NodeState.NODE_STATE_DOWN && nodeAddress(node) !== "",
  );
  const port = view.cluster().dataPathPort || 4789;
  const turns = new Semaphore(AT_ONCE);

  async function ask(node: Node): Promise<Partial<NodeCheck>> {
    const addr = nodeAddress(node);
    if (!up.includes(node)) return { Error: "it is down" };
    if (!(await isReachable(addr, CONNECT_TIMEOUT_MS)))
      return { Error: `this manager cannot connect to ${addr}` };
    const client = connect(NodePathsClient, addr, identity, { nodeId: node.id });
    try {
      const calls = createPromiseClient<NodePathsServer>(client, NodePathsService, addr, TIMEOUT_MS);
      const others = up.filter((other) => other !== node);
      const reply = await calls.try({ addrs: others.map(nodeAddress) });
      const asked = clock.now();
      const { now } = await calls.clock({});
      return {
        BehindNAT: reply.behindNat,
        ClockOffsetMs: Math.round(now - Math.min(Math.max(now, asked), clock.now())),
        Paths: others.map((other) => pathTo(other, reply)),
      };
    } catch (error) {
      const code = ((error as Error).cause as { code?: unknown } | undefined)?.code;
      return code === status.UNIMPLEMENTED ? { Unsupported: true } : { Error: messageOf(error) };
    } finally {
      client.close();
    }
  }

  const check = async (node: Node): Promise<NodeCheck> => ({
    ID: node.id,
    Hostname: hostnameOf(node),
    Version: node.description?.engineVersion ?? "",
    Addr: nodeAddress(node),
    DataPath: `${node.dataPathAddr}:${port}`,
    SeenFrom: node.status?.addr ?? "",
    BehindNAT: false,
    Paths: [],
    ...(await turns.run(() => ask(node))),
  });
  return await Promise.all(nodes.map(check));
}

function pathTo(node: Node, { overlay, unreachable, proxyBlocked }: TryPathsReply): PathCheck {
  // a former node at the same address does not answer
  const [path] = overlay
    .filter(({ dataPathAddr }) => dataPathAddr === node.dataPathAddr)
    .sort((a, b) => b.passed - a.passed);
  return {
    To: node.id,
    Connects: !unreachable.includes(nodeAddress(node)),
    ...(proxyBlocked.includes(nodeAddress(node)) && { BlockedProxy: proxyAddress(nodeAddress(node)) }),
    ...(path && { Overlay: { MTU: path.mtu, Passed: path.passed } }),
  };
}
