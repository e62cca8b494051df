// Decides which end of a failed connection has the problem.
import type { Millis } from "@creel/shared";
import { SymptomKind } from "@creel/shared/gen/cluster/v1/node_problems.ts";
import type { ConnectivityFailure } from "./failures.ts";

/** A failure with the start of its probe round. */
export interface TimedFailure extends ConnectivityFailure {
  at: Millis;
}

/** Negative if `a` is the likelier cause, positive if `b` is. */
type Suspicion = (a: string, b: string) => number;

/** The same symptom as seen from the other end of the connection. */
const REVERSED: Partial<Record<SymptomKind, SymptomKind>> = {
  [SymptomKind.SYMPTOM_CLUSTER_PORT_IN]: SymptomKind.SYMPTOM_CLUSTER_PORT_OUT,
  [SymptomKind.SYMPTOM_PROXY_PORT_IN]: SymptomKind.SYMPTOM_PROXY_PORT_OUT,
};

/**
 * Attributes each failure to one end of its connection, so that few nodes explain the failures of a round. Other rounds only
 * break ties: failures at different times can have different causes, and together they can make a healthy node look like
 * their common end. `failures` are in the order of their rounds.
 */
export function attributeFailures(
  failures: TimedFailure[],
  isConfirmed: (nodeId: string) => boolean,
  leaderId: string,
): Map<string, TimedFailure[]> {
  const rounds = Map.groupBy(failures, ({ at }) => at);
  const lastFailedWithSeveral = new Map<string, Millis>();
  for (const [at, round] of rounds)
    for (const [id, peers] of failingPeers(round)) if (peers.size > 1) lastFailedWithSeveral.set(id, at);
  const peersInAnyRound = failingPeers(failures);
  const byHistory: Suspicion = (a, b) =>
    Number(isConfirmed(b)) - Number(isConfirmed(a)) ||
    (lastFailedWithSeveral.get(b) ?? 0) - (lastFailedWithSeveral.get(a) ?? 0) ||
    (peersInAnyRound.get(b)?.size ?? 0) - (peersInAnyRound.get(a)?.size ?? 0) ||
    Number(a === leaderId) - Number(b === leaderId);
  const attributed = [...rounds.values()].flatMap((round) => attributeRound(round, byHistory));
  return Map.groupBy(attributed, ({ nodeId }) => nodeId);
}

/** Returns the failures with the node that causes each as its `nodeId`. */
function attributeRound(round: TimedFailure[], byHistory: Suspicion): TimedFailure[] {
  const attributed: TimedFailure[][] = [];
  for (let rest = round; rest.length > 0; ) {
    const [culprit = ""] = suspects(rest, byHistory);
    const isOwn = ({ nodeId, peerId }: TimedFailure) => nodeId === culprit || peerId === culprit;
    attributed.push(rest.filter(isOwn).map((failure) => seenFrom(culprit, failure)));
    rest = rest.filter((failure) => !isOwn(failure));
  }
  return attributed.flat();
}

/** The node with the most failing peers comes first. Ties go by history, then to the node that was unreachable. */
function suspects(failures: TimedFailure[], byHistory: Suspicion): string[] {
  const unreached = new Set(failures.flatMap(({ kind, nodeId }) => (kind in REVERSED ? nodeId : [])));
  return [...failingPeers(failures)]
    .sort(
      ([a, ofA], [b, ofB]) =>
        ofB.size - ofA.size ||
        byHistory(a, b) ||
        Number(unreached.has(b)) - Number(unreached.has(a)) ||
        (a < b ? -1 : 1),
    )
    .map(([id]) => id);
}

/** By node, in either direction. A node with a failure of its own is its own peer. */
function failingPeers(failures: TimedFailure[]): Map<string, Set<string>> {
  const peers = new Map<string, Set<string>>();
  for (const { nodeId, peerId = nodeId } of failures) {
    peers.getOrInsertComputed(nodeId, () => new Set()).add(peerId);
    peers.getOrInsertComputed(peerId, () => new Set()).add(nodeId);
  }
  return peers;
}

function seenFrom(nodeId: string, failure: TimedFailure): TimedFailure {
  if (failure.nodeId === nodeId) return failure;
  return {
    ...failure,
    kind: REVERSED[failure.kind] ?? failure.kind,
    nodeId,
    peerId: failure.nodeId,
    ...(failure.seconds && { seconds: -failure.seconds }),
  };
}
