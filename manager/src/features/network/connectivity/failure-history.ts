import { type Millis, maxOf, minOf } from "@creel/shared";
import { type NodeProblem, type Symptom, SymptomKind } from "@creel/shared/gen/cluster/v1/node_problems.ts";
import { isOverlaySymptom, NODE_PROBLEMS } from "@creel/shared/kinds/node-problems";
import { isReady, isShuttingDown, type StoreView } from "../../../state/store/mod.ts";
import { attributeFailures, type TimedFailure } from "./attribution.ts";
import type { ConnectivityFailure } from "./failures.ts";

/** A problem is confirmed after failures in this many rounds of the window, spanning at least `MIN_SPAN_MS`. */
const BAD_ROUNDS = 3;
const MIN_SPAN_MS = 20_000;
const WINDOW_MS = 60_000;
/** A problem clears after this long without a failure. */
const RECOVERY_MS = 30_000;
/** A node is flapping after this many outages within `FLAP_WINDOW_MS`, until it has had none for `WINDOW_MS`. */
const FLAP_COUNT = 3;
const FLAP_WINDOW_MS = 3 * 60_000;

/** Tracks the last minute's probe failures, and decides which nodes have a persistent problem. */
export class FailureHistory {
  #failures: TimedFailure[] = [];
  readonly #downs = new Map<string, Millis[]>();
  /** Per node, the start of its current streak of rounds with a failed connection. */
  #unconnectedSince = new Map<string, Millis>();
  #firstRoundAt: Millis | undefined;

  wentDown(nodeId: string, at: Millis): void {
    this.#downs.set(nodeId, [...(this.#downs.get(nodeId) ?? []), at].slice(-FLAP_COUNT));
  }

  /** Adds the failures of the round that started at `at`, and returns the desired problem records. */
  addRound(
    view: StoreView,
    found: ConnectivityFailure[],
    cutOff: ConnectivityFailure[],
    at: Millis,
    leaderId: string,
  ): NodeProblem[] {
    const stored = view.of(NODE_PROBLEMS);
    this.#firstRoundAt ??= at;
    // A node that is down or has lost its address is reported separately, and recovers with an empty history.
    const hasLostAddress = (id: string) => view.node(id)?.description?.lostAddress !== undefined;
    const counts = (failure: TimedFailure) =>
      Math.abs(at - failure.at) <= WINDOW_MS &&
      [failure.nodeId, failure.peerId ?? failure.nodeId].every(
        (id) => isReady(view.node(id)) && !isShuttingDown(view.node(id)) && !hasLostAddress(id),
      );
    this.#failures = [...this.#failures, ...found.map((failure) => ({ ...failure, at }))].filter(counts);
    const blamed = attributeFailures(this.#failures, (id) => stored.get(id)?.confirmed === true, leaderId);
    for (const id of this.#downs.keys()) if (!view.node(id) || hasLostAddress(id)) this.#downs.delete(id);
    this.#noteUnconnected(blamed, at);
    const isNewLeader = at - this.#firstRoundAt < RECOVERY_MS;
    return view.nodes().flatMap((node): NodeProblem[] => {
      const known = stored.get(node.id);
      const failures = blamed.get(node.id) ?? [];
      const recent = failures.filter((failure) => at - failure.at < RECOVERY_MS);
      const flaps = this.#flaps(node.id, at);
      // The node may be about to go down entirely. An earlier stray failure must not confirm it as partly reachable.
      const mayBeLost = at - (this.#unconnectedSince.get(node.id) ?? -Infinity) < MIN_SPAN_MS;
      const isLasting = known?.confirmed || (isPersistent(failures) && !mayBeLost);
      const confirmed = flaps.length > 0 || (recent.length > 0 && isLasting);
      if (!confirmed && known?.confirmed && isNewLeader && isReady(node))
        return [{ ...known, answersPings: undefined }];
      // The problem has cleared: reset the node's history.
      if (!confirmed && known?.confirmed)
        this.#failures = this.#failures.filter(
          ({ nodeId, peerId }) => nodeId !== node.id && peerId !== node.id,
        );
      // Until confirmed, record only current overlay failures, which may explain other problems.
      const shown = confirmed
        ? recent
        : recent.filter((failure) => failure.at === at && isOverlaySymptom(failure));
      const lost = cutOff.filter(({ nodeId }) => nodeId === node.id);
      const symptoms = symptomsOf([...shown, ...flaps, ...lost]);
      const since = known?.symptoms.length
        ? known.since
        : minOf([at, ...[...failures, ...flaps].map((failure) => failure.at)]);
      return symptoms.length > 0 ? [{ id: node.id, meta: undefined, since, confirmed, symptoms }] : [];
    });
  }

  #noteUnconnected(blamed: Map<string, TimedFailure[]>, at: Millis): void {
    const { SYMPTOM_CLUSTER_PORT_IN, SYMPTOM_CLUSTER_PORT_OUT } = SymptomKind;
    const isNow = (failure: TimedFailure) =>
      failure.at === at &&
      (failure.kind === SYMPTOM_CLUSTER_PORT_IN || failure.kind === SYMPTOM_CLUSTER_PORT_OUT);
    const ids = [...blamed].flatMap(([id, failures]) => (failures.some(isNow) ? id : []));
    this.#unconnectedSince = new Map(ids.map((id) => [id, this.#unconnectedSince.get(id) ?? at]));
  }

  #flaps(nodeId: string, now: Millis): TimedFailure[] {
    const times = this.#downs.get(nodeId) ?? [];
    const [first, last] = [minOf(times), maxOf(times)];
    const flaps = times.length >= FLAP_COUNT && last - first <= FLAP_WINDOW_MS && now - last < WINDOW_MS;
    return flaps ? [{ kind: SymptomKind.SYMPTOM_FLAPPING, nodeId, at: first }] : [];
  }
}

/** Counts outbound failures per target, so that a rolling restart of its peers is not blamed on the probing node. */
function isPersistent(failures: TimedFailure[]): boolean {
  const byTarget = Map.groupBy(failures, ({ kind, peerId }) =>
    kind === SymptomKind.SYMPTOM_CLUSTER_PORT_OUT ? peerId : "",
  );
  return byTarget.values().some((same) => {
    const times = [...new Set(same.map(({ at }) => at))];
    return times.length >= BAD_ROUNDS && maxOf(times) - minOf(times) >= MIN_SPAN_MS;
  });
}

function symptomsOf(failures: ConnectivityFailure[]): Symptom[] {
  const byKind = Map.groupBy(failures, ({ kind }) => kind);
  // a path that is broken one way loses pings too
  if (byKind.has(SymptomKind.SYMPTOM_OVERLAY)) byKind.delete(SymptomKind.SYMPTOM_PINGS);
  if (byKind.has(SymptomKind.SYMPTOM_SLOW_DISK) || byKind.has(SymptomKind.SYMPTOM_STARVED))
    byKind.delete(SymptomKind.SYMPTOM_RAFT);
  return [...byKind]
    .map(([kind, all]) => ({
      kind,
      peerIds: [...new Set(all.flatMap(({ peerId }) => peerId ?? []))].sort(),
      seconds: all.at(-1)?.seconds,
    }))
    .sort((a, b) => a.kind - b.kind);
}
