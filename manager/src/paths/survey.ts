import { type Logger, messageOf } from "@creel/shared";
import {
  type NodePathsServer,
  NodePathsService,
  type TryPathsReply,
} from "@creel/shared/gen/cluster/v1/control.ts";
import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { NodeConnection, NodeConnector } from "@creel/shared/tls";
import { status } from "@grpc/grpc-js";
import { nodeAddress } from "../grpc/addresses.ts";
import { hasLeft, isReady, type StoreView } from "../store/mod.ts";

/** A node takes up to three seconds for its paths. */
const TIMEOUT_MS = 8_000;
/** In larger clusters, a node connects to the managers and to the nodes that follow it in the list. */
const MAX_TARGETS = 50;

/** What one node has found on its paths to the others, by their ids. */
export interface Report {
  nodeId: string;
  /** Those that have accepted a connection to their port for other nodes, and those that have not. */
  connected: string[];
  unconnected: string[];
  proxyBlocked: string[];
  /** Those from which no packet of the overlay has come back for a while, or only small ones. */
  overlayBlocked: string[];
  largeLost: string[];
}

/** The answers of one round. */
export interface Survey {
  reports: Report[];
  /** The ready nodes that have not answered the leader. */
  silent: string[];
}

/** Has the nodes try their paths, again and again. It keeps a connection to each for as long as that works. */
export class Surveyor {
  readonly #peers: NodeConnector;
  readonly #connections = new Map<string, { addr: string; peer: NodeConnection<NodePathsServer> }>();

  constructor(peers: NodeConnector) {
    this.#peers = peers;
  }

  /** Asks all ready nodes. `onReport` gets the reports so far, which need not wait for nodes that do not answer. */
  async survey(view: StoreView, logger: Logger, onReport: (reports: Report[]) => void): Promise<Survey> {
    const nodes = view.nodes().filter((node) => !hasLeft(node) && nodeAddress(node) !== "");
    for (const id of this.#connections.keys()) if (!isReady(view.node(id))) this.#close(id);
    const survey: Survey = { reports: [], silent: [] };
    const ask = async (node: Node, index: number) => {
      if (!isReady(node)) return;
      const others = [...nodes.slice(index + 1), ...nodes.slice(0, index)];
      const targets = others.filter((other, i) => i < MAX_TARGETS || other.manager);
      let reply: TryPathsReply;
      try {
        reply = await this.#open(node).calls.try({ addrs: targets.map(nodeAddress) });
      } catch (error) {
        this.#close(node.id);
        const code = ((error as Error).cause as { code?: unknown } | undefined)?.code;
        // an older release cannot try paths
        if (code === status.UNIMPLEMENTED) return;
        logger.debug({ node: node.id, error: messageOf(error) }, "a node has not tried its paths");
        survey.silent.push(node.id);
        return;
      }
      survey.reports.push(reportOf(node, targets, reply));
      onReport(survey.reports);
    };
    await Promise.all(nodes.map(ask));
    return survey;
  }

  close(): void {
    for (const id of this.#connections.keys()) this.#close(id);
  }

  #open(node: Node): NodeConnection<NodePathsServer> {
    const addr = nodeAddress(node);
    const known = this.#connections.get(node.id);
    if (known?.addr === addr) return known.peer;
    known?.peer.close();
    const peer = this.#peers.open<NodePathsServer>(NodePathsService, addr, { nodeId: node.id }, TIMEOUT_MS);
    this.#connections.set(node.id, { addr, peer });
    return peer;
  }

  #close(nodeId: string): void {
    this.#connections.get(nodeId)?.peer.close();
    this.#connections.delete(nodeId);
  }
}

function reportOf({ id }: Node, targets: Node[], reply: TryPathsReply): Report {
  // the best one counts, since a former node at the same address does not answer
  const overlay = new Map(
    reply.overlay.toSorted((a, b) => a.passed - b.passed).map((path) => [path.dataPathAddr, path]),
  );
  const those = (test: (target: Node) => boolean) => targets.filter(test).map((target) => target.id);
  const isUnconnected = (target: Node) => reply.unreachable.includes(nodeAddress(target));
  return {
    nodeId: id,
    connected: those((target) => !isUnconnected(target)),
    unconnected: those(isUnconnected),
    proxyBlocked: those((target) => reply.proxyBlocked.includes(nodeAddress(target))),
    overlayBlocked: those(({ dataPathAddr }) => {
      const path = overlay.get(dataPathAddr);
      return path?.passed === 0 || path?.wasSilent === true;
    }),
    largeLost: those(({ dataPathAddr }) => {
      const { passed = 0, mtu = 0 } = overlay.get(dataPathAddr) ?? {};
      return passed > 0 && passed < mtu;
    }),
  };
}
