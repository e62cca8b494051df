import { messageOf } from "@creel/shared";
import {
  type NodePathsServer,
  NodePathsService,
  type TryPathsReply,
} from "@creel/shared/gen/cluster/v1/control.ts";
import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { OverlayPath } from "@creel/shared/gen/engine/v1/network.ts";
import { nodeAddress, openNode } from "../../../cluster/grpc/addresses.ts";
import type { ControllerContext } from "../../../orchestration/controllers/controller.ts";
import { hasLeft, isReady, type StoreView } from "../../../state/store/mod.ts";
import { ProbeTargets } from "./targets.ts";

/** A node's probes take up to three seconds. */
const TIMEOUT_MS = 8_000;
/** In larger clusters, a node reports on the managers and on the nodes that follow it in the list. */
const MAX_TARGETS = 50;

/** One node's probe results. The lists contain the ids of its peers. */
export interface ConnectivityReport {
  nodeId: string;
  /** Peers whose cluster port accepted a connection, and peers whose port did not. */
  connected: string[];
  unconnected: string[];
  proxyBlocked: string[];
  /** Peers that have returned no overlay packets for a while, and peers that return only small ones. */
  overlayBlocked: string[];
  largeLost: string[];
  /** Peers from which any overlay packet arrives. */
  overlayReached: string[];
  /** Peers whose packets arrive, but that no longer respond to pings. */
  pingsLost: string[];
  /** Peers that share an encrypted network with this node, and the subset that is unreachable on it. */
  encrypted: string[];
  encryptedBlocked: string[];
  /** The engine did not respond, so overlay connectivity is unknown. */
  lacksEngine: boolean;
  /** By how much its clock is ahead of the leader's. */
  clockOffsetMs?: number | undefined;
}

/** The results of one probe round. */
export interface ProbeRound {
  reports: ConnectivityReport[];
  /** Ready nodes that did not respond to the leader. */
  silent: string[];
}

/** Runs the probe rounds on the nodes. */
export class ConnectivityProber {
  readonly #probeTargets = new ProbeTargets();
  /** These nodes are queried even when marked down, since their response explains why. */
  #lackingEngine = new Set<string>();

  /** Queries all ready nodes. `onReport` receives the reports so far after each response, without waiting for slow nodes. */
  async survey(
    view: StoreView,
    { peers, clock, logger }: Pick<ControllerContext, "peers" | "clock" | "logger">,
    onReport: (reports: ConnectivityReport[]) => void,
  ): Promise<ProbeRound> {
    const nodes = view.nodes().filter((node) => !hasLeft(node) && nodeAddress(node) !== "");
    const shouldProbe = (id: string) => isReady(view.node(id)) || this.#lackingEngine.has(id);
    const survey: ProbeRound = { reports: [], silent: [] };
    this.#probeTargets.nextRound();
    const probeFrom = async (node: Node, index: number) => {
      if (!shouldProbe(node.id)) return;
      const others = [...nodes.slice(index + 1), ...nodes.slice(0, index)];
      const targets = others.filter((other, i) => i < MAX_TARGETS || other.manager);
      const probed = this.#probeTargets.of(node, targets);
      let reply: TryPathsReply;
      try {
        using peer = openNode<NodePathsServer>(peers, NodePathsService, node, TIMEOUT_MS);
        reply = await peer.calls.try({ addrs: probed.map(nodeAddress) });
      } catch (error) {
        logger.debug({ node: node.id, error: messageOf(error) }, "a node has not tried its paths");
        survey.silent.push(node.id);
        return;
      }
      const report = reportOf(node, targets, reply, probed);
      this.#probeTargets.recordFailures(node.id, [...report.unconnected, ...report.proxyBlocked]);
      survey.reports.push({ ...report, clockOffsetMs: reply.now && reply.now - clock.now() });
      onReport(survey.reports);
    };
    await Promise.all(nodes.map(probeFrom));
    this.#lackingEngine = new Set(survey.reports.flatMap((each) => (each.lacksEngine ? each.nodeId : [])));
    return survey;
  }
}

/** Converts a node's reply into a report on `targets`. Only the nodes in `probed` had their TCP ports tested. */
export function reportOf(
  { id }: Node,
  targets: Node[],
  reply: TryPathsReply,
  probed: Node[] = targets,
): ConnectivityReport {
  // Keep the best result per address: a former node with the same address never responds.
  const overlay = new Map(
    reply.overlay.toSorted((a, b) => a.passed - b.passed).map((path) => [path.dataPathAddr, path]),
  );
  const tunnel = new Map(reply.encrypted.map(({ dataPathAddr, passed }) => [dataPathAddr, passed]));
  const idsWhere = (test: (target: Node) => boolean) => targets.filter(test).map((target) => target.id);
  const idsWithPath = (test: (path: OverlayPath) => boolean | undefined) =>
    idsWhere(({ dataPathAddr }) => {
      const path = overlay.get(dataPathAddr);
      return path !== undefined && test(path) === true;
    });
  const isUnconnected = (target: Node) => reply.unreachable.includes(nodeAddress(target));
  return {
    nodeId: id,
    connected: idsWhere((target) => probed.includes(target) && !isUnconnected(target)),
    unconnected: idsWhere(isUnconnected),
    proxyBlocked: idsWhere((target) => reply.proxyBlocked.includes(nodeAddress(target))),
    // If only the outbound direction is broken, the peer reports it.
    overlayBlocked: idsWithPath(({ passed, isHeard, wasSilent }) => (passed === 0 ? !isHeard : wasSilent)),
    overlayReached: idsWithPath(({ passed, isHeard }) => passed > 0 || isHeard),
    pingsLost: idsWithPath(({ passed, isHeard, wasSilent }) => passed === 0 && isHeard && wasSilent),
    encrypted: idsWhere(({ dataPathAddr }) => tunnel.has(dataPathAddr)),
    encryptedBlocked: idsWhere(({ dataPathAddr }) => tunnel.get(dataPathAddr) === 0),
    lacksEngine: reply.engineError !== undefined,
    largeLost: idsWithPath(({ passed, mtu }) => passed > 0 && passed < mtu),
  };
}
