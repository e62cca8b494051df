// Derives failures from the nodes' probe reports, and finds a better-connected leader.

import { SymptomKind } from "@creel/shared/gen/cluster/v1/node_problems.ts";
import { NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import { isMachineSymptom, NODE_PROBLEMS } from "@creel/shared/kinds/node-problems";
import type { RaftServer, RaftStatus } from "node-raft-server";
import { successors } from "../../../cluster/membership/leave.ts";
import { isReady, type StoreView } from "../../../state/store/mod.ts";
import { claimsOf } from "../sites/claims.ts";
import type { ConnectivityReport, ProbeRound } from "./prober.ts";

/** One failed probe from `peerId` to `nodeId` or, without a peer, a failure of the node itself. */
export interface ConnectivityFailure {
  kind: SymptomKind;
  nodeId: string;
  peerId?: string;
  /** As in `Symptom`. */
  seconds?: number | undefined;
}

/** Larger than any offset that a report's transit time could explain. */
const MAX_CLOCK_OFFSET_MS = 30_000;
/** Managers adapt to shorter stalls without reporting them. */
const REPORTED_STALL_MS = 1_500;

export function networkFailures(
  view: StoreView,
  { reports, silent }: ProbeRound,
  leaderId: string,
): ConnectivityFailure[] {
  const hasRoutes = claimsOf(view).served.size > 0;
  const from = (peerId: string, kind: SymptomKind, nodeIds: string[]) =>
    nodeIds.map((nodeId): ConnectivityFailure => ({ kind, nodeId, peerId }));
  // behind NAT, a node need not reach its own address
  const unresponsive = silent.filter((id) => id !== leaderId);
  // An open port without a response indicates CPU starvation: the kernel still accepts connections.
  const isOpen = (id: string): boolean =>
    reports.some(({ connected }) => connected.includes(id)) &&
    !reports.some(({ unconnected }) => unconnected.includes(id));
  const isLeaderStarved = unresponsive.length > 0 && reports.length === 0 && silent.includes(leaderId);
  const tunnels = new Map(reports.map(({ nodeId, encrypted }) => [nodeId, encrypted]));
  // A blocked tunnel counts only if the peer also knows of a shared encrypted network. Otherwise it drops packets by design.
  const mutualTunnelPeers = (nodeId: string, ids: string[]) =>
    ids.filter((id) => tunnels.get(id)?.includes(nodeId));
  const starved = isLeaderStarved ? [leaderId] : unresponsive.filter(isOpen);
  const closed = isLeaderStarved ? [] : unresponsive.filter((id) => !isOpen(id));
  return [
    ...starved.map((nodeId) => ({ kind: SymptomKind.SYMPTOM_STARVED, nodeId })),
    ...from(leaderId, SymptomKind.SYMPTOM_CLUSTER_PORT_IN, closed),
    ...reports.flatMap(({ nodeId, clockOffsetMs = 0 }) => {
      if (nodeId === leaderId || Math.abs(clockOffsetMs) < MAX_CLOCK_OFFSET_MS) return [];
      const seconds = Math.round(clockOffsetMs / 10_000) * 10;
      return { kind: SymptomKind.SYMPTOM_CLOCK, nodeId, peerId: leaderId, seconds };
    }),
    ...reports.flatMap(({ nodeId, ...report }) => [
      ...from(nodeId, SymptomKind.SYMPTOM_OVERLAY, report.overlayBlocked),
      ...from(nodeId, SymptomKind.SYMPTOM_LARGE_PACKETS, report.largeLost),
      ...from(nodeId, SymptomKind.SYMPTOM_PINGS, report.pingsLost),
      ...from(nodeId, SymptomKind.SYMPTOM_ENCRYPTED, mutualTunnelPeers(nodeId, report.encryptedBlocked)),
      ...(report.lacksEngine ? [{ kind: SymptomKind.SYMPTOM_ENGINE, nodeId }] : []),
      ...from(nodeId, SymptomKind.SYMPTOM_CLUSTER_PORT_IN, report.unconnected),
      ...from(nodeId, SymptomKind.SYMPTOM_PROXY_PORT_IN, hasRoutes ? report.proxyBlocked : []),
    ]),
  ];
}

/** Nodes whose Raft membership does not match their role, or that have not replicated up to `earlierCommit`. */
export function raftFailures(
  view: StoreView,
  raft: RaftStatus,
  earlierCommit: number,
): ConnectivityFailure[] {
  const keepsUp = (raftId: number) =>
    raftId === raft.id ||
    raft.progress.some(({ id, active, matched }) => id === raftId && active && matched >= earlierCommit);
  return view
    .nodes()
    .filter(({ spec, manager }) =>
      spec?.role === NodeRole.NODE_ROLE_MANAGER
        ? !manager || !raft.voters.includes(manager.raftId) || !keepsUp(manager.raftId)
        : manager !== undefined,
    )
    .map(({ id }) => ({ kind: SymptomKind.SYMPTOM_RAFT, nodeId: id }));
}

/** Managers that report a slow disk or a lack of CPU. */
export function stallFailures(
  view: StoreView,
  stalls: ReturnType<RaftServer["stalls"]>,
): ConnectivityFailure[] {
  return stalls.flatMap(({ id, diskMs, cpuMs }): ConnectivityFailure[] => {
    const nodeId = view.nodeOfMember(id)?.id;
    if (!nodeId || Math.max(diskMs, cpuMs) < REPORTED_STALL_MS) return [];
    // Disk and CPU stalls inflate each other: a starved process measures slow writes, and a few fsyncs block the main thread.
    return 2 * diskMs >= cpuMs && diskMs >= REPORTED_STALL_MS
      ? [{ kind: SymptomKind.SYMPTOM_SLOW_DISK, nodeId, seconds: Math.round(diskMs / 1000) }]
      : [{ kind: SymptomKind.SYMPTOM_STARVED, nodeId }];
  });
}

/** The Raft id of a manager without problems, if the leader is slow or has a wrong clock. */
export function healthierLeader(view: StoreView, raft: RaftStatus, leaderId: string): number | undefined {
  const problems = view.of(NODE_PROBLEMS);
  const own = problems.get(leaderId);
  if (!own?.confirmed || !own.symptoms.some(isMachineSymptom)) return undefined;
  return successors(raft).find((id) => {
    const node = view.nodeOfMember(id);
    return node?.spec.role === NodeRole.NODE_ROLE_MANAGER && isReady(node) && !problems.get(node.id);
  });
}

/** Nodes that have lost the leader but still accept connections from peers, and nodes whose engine does not respond. */
export function cutOffNodes(view: StoreView, { reports, silent }: ProbeRound): ConnectivityFailure[] {
  const lackingEngine = reports.flatMap(({ nodeId, lacksEngine }) => (lacksEngine ? nodeId : []));
  return [
    ...lackingEngine.map((nodeId) => ({ kind: SymptomKind.SYMPTOM_ENGINE, nodeId })),
    ...reports.flatMap(({ nodeId: peerId, connected }) =>
      connected
        .filter((id) => (silent.includes(id) || !isReady(view.node(id))) && !lackingEngine.includes(id))
        .map((nodeId) => ({ kind: SymptomKind.SYMPTOM_CUT_OFF, nodeId, peerId })),
    ),
  ];
}

/** The Raft id of a fully connected manager, if the leader has a broken connection to or from a running node. */
export function betterLeader(
  view: StoreView,
  reports: ConnectivityReport[],
  raft: RaftStatus,
  leaderId: string,
): number | undefined {
  const running = new Set(reports.flatMap(({ nodeId, connected }) => [nodeId, ...connected]));
  const hasBrokenPath = (id: string) =>
    reports.some(({ nodeId, unconnected }) =>
      nodeId === id ? unconnected.some((other) => running.has(other)) : unconnected.includes(id),
    );
  if (!hasBrokenPath(leaderId)) return undefined;
  const isFit = ({ nodeId }: ConnectivityReport) => {
    const { spec, manager } = view.node(nodeId) ?? {};
    const isActive = raft.progress.some(({ id, active }) => id === manager?.raftId && active);
    const isVoter = spec?.role === NodeRole.NODE_ROLE_MANAGER && raft.voters.includes(manager?.raftId ?? 0);
    return isVoter && isActive && !hasBrokenPath(nodeId);
  };
  return view.node(reports.find(isFit)?.nodeId ?? "")?.manager?.raftId;
}
