import { type Clock, type Logger, messageOf } from "@creel/shared";
import {
  type NodePathsServer,
  NodePathsService,
  type TryPathsReply,
} from "@creel/shared/gen/cluster/v1/control.ts";
import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { NodeConnector } from "@creel/shared/tls";
import { status } from "@grpc/grpc-js";
import { nodeAddress, openNode } from "../../cluster/grpc/addresses.ts";
import { hasLeft, isReady, type StoreView } from "../../state/store/mod.ts";
import { ProbeTargets } from "./targets.ts";

/** A node takes up to three seconds for its paths. */
const TIMEOUT_MS = 8_000;
/** In larger clusters, a node reports on the managers and on the nodes that follow it in the list. */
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
  /** Those from which any packet of the overlay arrives. */
  overlayReached: string[];
  /** Those whose packets arrive, but which have stopped answering pings. */
  pingsLost: string[];
  /** Those with which it shares an encrypted network, and those of them from which nothing has come back there. */
  encrypted: string[];
  encryptedBlocked: string[];
  /** Its engine has not answered, so that nothing is known of overlay networks. */
  lacksEngine: boolean;
  /** By how much its clock is ahead of the leader's; absent for an older node. */
  clockOffsetMs?: number | undefined;
}

/** The answers of one round. */
export interface Survey {
  reports: Report[];
  /** The ready nodes that have not answered the leader. */
  silent: string[];
}

/** Has the nodes try their paths, again and again. */
export class Surveyor {
  readonly #peers: NodeConnector;
  readonly #probeTargets = new ProbeTargets();
  /** These are still asked when they are down, as their answer tells why. */
  #lackingEngine = new Set<string>();

  constructor(peers: NodeConnector) {
    this.#peers = peers;
  }

  /** Asks all ready nodes. `onReport` gets the reports so far, which need not wait for nodes that do not answer. */
  async survey(
    view: StoreView,
    { clock, logger }: { clock: Clock; logger: Logger },
    onReport: (reports: Report[]) => void,
  ): Promise<Survey> {
    const nodes = view.nodes().filter((node) => !hasLeft(node) && nodeAddress(node) !== "");
    const isAsked = (id: string) => isReady(view.node(id)) || this.#lackingEngine.has(id);
    const survey: Survey = { reports: [], silent: [] };
    this.#probeTargets.nextRound();
    const ask = async (node: Node, index: number) => {
      if (!isAsked(node.id)) return;
      const others = [...nodes.slice(index + 1), ...nodes.slice(0, index)];
      const targets = others.filter((other, i) => i < MAX_TARGETS || other.manager);
      const probed = this.#probeTargets.of(node, targets);
      let reply: TryPathsReply;
      try {
        using peer = openNode<NodePathsServer>(this.#peers, NodePathsService, node, TIMEOUT_MS);
        reply = await peer.calls.try({ addrs: probed.map(nodeAddress) });
      } catch (error) {
        const code = ((error as Error).cause as { code?: unknown } | undefined)?.code;
        // an older release cannot try paths
        if (code === status.UNIMPLEMENTED) return;
        logger.debug({ node: node.id, error: messageOf(error) }, "a node has not tried its paths");
        survey.silent.push(node.id);
        return;
      }
      const report = reportOf(node, targets, reply, probed);
      this.#probeTargets.recordFailures(node.id, [...report.unconnected, ...report.proxyBlocked]);
      survey.reports.push({ ...report, clockOffsetMs: reply.now && reply.now - clock.now() });
      onReport(survey.reports);
    };
    await Promise.all(nodes.map(ask));
    this.#lackingEngine = new Set(survey.reports.flatMap((each) => (each.lacksEngine ? each.nodeId : [])));
    return survey;
  }
}

/** What a node's reply says about the paths to `targets`. It was asked to connect to those in `probed`. */
export function reportOf(
  { id }: Node,
  targets: Node[],
  reply: TryPathsReply,
  probed: Node[] = targets,
): Report {
  // the best one counts, since a former node at the same address does not answer
  const overlay = new Map(
    reply.overlay.toSorted((a, b) => a.passed - b.passed).map((path) => [path.dataPathAddr, path]),
  );
  const tunnel = new Map(reply.encrypted.map(({ dataPathAddr, passed }) => [dataPathAddr, passed]));
  const those = (test: (target: Node) => boolean) => targets.filter(test).map((target) => target.id);
  const isUnconnected = (target: Node) => reply.unreachable.includes(nodeAddress(target));
  return {
    nodeId: id,
    connected: those((target) => probed.includes(target) && !isUnconnected(target)),
    unconnected: those(isUnconnected),
    proxyBlocked: those((target) => reply.proxyBlocked.includes(nodeAddress(target))),
    overlayBlocked: those(({ dataPathAddr }) => {
      const path = overlay.get(dataPathAddr);
      // if only the way there is broken, the other node reports that it hears nothing
      return path?.passed === 0 ? !path.isHeard : path?.wasSilent === true;
    }),
    overlayReached: those(({ dataPathAddr }) => {
      const { passed = 0, isHeard = false } = overlay.get(dataPathAddr) ?? {};
      return passed > 0 || isHeard;
    }),
    pingsLost: those(({ dataPathAddr }) => {
      const { passed, isHeard = false, wasSilent = false } = overlay.get(dataPathAddr) ?? {};
      return passed === 0 && isHeard && wasSilent;
    }),
    encrypted: those(({ dataPathAddr }) => tunnel.has(dataPathAddr)),
    encryptedBlocked: those(({ dataPathAddr }) => tunnel.get(dataPathAddr) === 0),
    lacksEngine: reply.engineError !== undefined,
    largeLost: those(({ dataPathAddr }) => {
      const { passed = 0, mtu = 0 } = overlay.get(dataPathAddr) ?? {};
      return passed > 0 && passed < mtu;
    }),
  };
}
