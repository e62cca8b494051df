import { type Millis, maxOf, minOf } from "@creel/shared";
import { type NodeTrouble, type Symptom, SymptomKind } from "@creel/shared/gen/cluster/v1/node_troubles.ts";
import { isOnOverlay, NODE_TROUBLES } from "@creel/shared/kinds/node-troubles";
import { isReady, isShuttingDown, type StoreView } from "../../state/store/mod.ts";
import { blame, type Fault } from "./faults.ts";

/** A node is in trouble after faults in so many rounds of the window, with this time between the first and the last. */
const BAD_ROUNDS = 3;
const MIN_SPAN_MS = 20_000;
const WINDOW_MS = 60_000;
/** The trouble is over after this time without a fault. */
const CALM_MS = 30_000;
/** A node flaps if it has gone down so often within this time; until it has not for `WINDOW_MS`. */
const DOWNS = 3;
const DOWNS_WINDOW_MS = 3 * 60_000;

interface TimedFault extends Fault {
  at: Millis;
}

/** Remembers the faults of the last minute, and tells from them which nodes are in trouble. */
export class FaultHistory {
  #faults: TimedFault[] = [];
  readonly #downs = new Map<string, Millis[]>();
  /** Since when no round has been without a failed connection of the node. */
  #unconnectedSince = new Map<string, Millis>();
  #firstRoundAt: Millis | undefined;

  wentDown(nodeId: string, at: Millis): void {
    this.#downs.set(nodeId, [...(this.#downs.get(nodeId) ?? []), at].slice(-DOWNS));
  }

  /** Adds the faults of a round that began `at`; returns the records that the store should have. */
  judge(view: StoreView, found: Fault[], cutOff: Fault[], at: Millis, leaderId: string): NodeTrouble[] {
    const stored = view.of(NODE_TROUBLES);
    this.#firstRoundAt ??= at;
    // a node that is down or has lost its address is a problem of its own, and begins with a clean record when that is over
    const hasLostAddress = (id: string) => view.node(id)?.description?.lostAddress !== undefined;
    const counts = (fault: TimedFault) =>
      Math.abs(at - fault.at) <= WINDOW_MS &&
      [fault.nodeId, fault.peerId ?? fault.nodeId].every(
        (id) => isReady(view.node(id)) && !isShuttingDown(view.node(id)) && !hasLostAddress(id),
      );
    this.#faults = [...this.#faults, ...found.map((fault) => ({ ...fault, at }))].filter(counts);
    const blamed = blame(this.#faults, (id) => (stored.get(id)?.confirmed ? 1 : id === leaderId ? -1 : 0));
    for (const id of this.#downs.keys()) if (!view.node(id) || hasLostAddress(id)) this.#downs.delete(id);
    this.#noteUnconnected(blamed, at);
    const isNewLeader = at - this.#firstRoundAt < CALM_MS;
    return view.nodes().flatMap((node): NodeTrouble[] => {
      const known = stored.get(node.id);
      const faults = blamed.get(node.id) ?? [];
      const recent = faults.filter((fault) => at - fault.at < CALM_MS);
      const flaps = this.#flaps(node.id, at);
      // it may be about to be lost altogether, which an earlier stray fault must not turn into being half there
      const mayBeLost = at - (this.#unconnectedSince.get(node.id) ?? -Infinity) < MIN_SPAN_MS;
      const isLasting = known?.confirmed || (lasts(faults) && !mayBeLost);
      const confirmed = flaps.length > 0 || (recent.length > 0 && isLasting);
      if (!confirmed && known?.confirmed && isNewLeader && isReady(node))
        return [{ ...known, answersPings: undefined }];
      // the next fault is judged by itself
      if (!confirmed && known?.confirmed)
        this.#faults = this.#faults.filter(({ nodeId, peerId }) => nodeId !== node.id && peerId !== node.id);
      // before it is confirmed, only what may explain other problems is recorded
      const shown = confirmed ? recent : recent.filter((fault) => fault.at === at && isOnOverlay(fault));
      const lost = cutOff.filter(({ nodeId }) => nodeId === node.id);
      const symptoms = symptomsOf([...shown, ...flaps, ...lost]);
      const since = known?.symptoms.length
        ? known.since
        : minOf([at, ...[...faults, ...flaps].map((fault) => fault.at)]);
      return symptoms.length > 0 ? [{ id: node.id, meta: undefined, since, confirmed, symptoms }] : [];
    });
  }

  #noteUnconnected(blamed: Map<string, TimedFault[]>, at: Millis): void {
    const { SYMPTOM_CLUSTER_PORT_IN, SYMPTOM_CLUSTER_PORT_OUT } = SymptomKind;
    const isNow = (fault: TimedFault) =>
      fault.at === at && (fault.kind === SYMPTOM_CLUSTER_PORT_IN || fault.kind === SYMPTOM_CLUSTER_PORT_OUT);
    const ids = [...blamed].flatMap(([id, faults]) => (faults.some(isNow) ? id : []));
    this.#unconnectedSince = new Map(ids.map((id) => [id, this.#unconnectedSince.get(id) ?? at]));
  }

  #flaps(nodeId: string, now: Millis): TimedFault[] {
    const times = this.#downs.get(nodeId) ?? [];
    const [first, last] = [minOf(times), maxOf(times)];
    const flaps = times.length >= DOWNS && last - first <= DOWNS_WINDOW_MS && now - last < WINDOW_MS;
    return flaps ? [{ kind: SymptomKind.SYMPTOM_FLAPPING, nodeId, at: first }] : [];
  }
}

/** Restarts of different nodes, as in an upgrade, do not add up to a fault of the one that could not connect to them. */
function lasts(faults: TimedFault[]): boolean {
  const byTarget = Map.groupBy(faults, ({ kind, peerId }) =>
    kind === SymptomKind.SYMPTOM_CLUSTER_PORT_OUT ? peerId : "",
  );
  return byTarget.values().some((same) => {
    const times = [...new Set(same.map(({ at }) => at))];
    return times.length >= BAD_ROUNDS && maxOf(times) - minOf(times) >= MIN_SPAN_MS;
  });
}

function symptomsOf(faults: Fault[]): Symptom[] {
  const byKind = Map.groupBy(faults, ({ kind }) => kind);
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
