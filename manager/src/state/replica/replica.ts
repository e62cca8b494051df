import {
  type Clock,
  CreelError,
  dropOldest,
  elapsed,
  isCreelError,
  type Logger,
  type Millis,
  messageOf,
  Semaphore,
  sleep,
  withTimeout,
} from "@creel/shared";
import { clusterLevel } from "@creel/shared/features";
import { type Action, Entry } from "@creel/shared/gen/cluster/v1/actions.ts";
import type { Committed, LogIndex, RaftServer, RaftStatus } from "node-raft-server";
import {
  type ChangeSet,
  type Refusal,
  type Store,
  type StoreView,
  snapshotSlices,
  writtenKeys,
} from "../store/mod.ts";

const MAX_IN_FLIGHT = 6;
const MAX_QUEUED = 1_000;
/** A proposal without a majority by then fails; it may still be committed later. */
const PROPOSE_TIMEOUT_MS = 20_000;
/** How long reads and requests wait for a slow leader, or through an election, as in dockerd. */
const LEADER_WAIT_MS = 20_000;
const READ_RETRY_MS = 100;
/** While applying a long log, yield to the event loop this often so that heartbeats are not delayed. */
const MAX_SLICE_MS = 20;
const DEFAULT_SNAPSHOT_INTERVAL = 10_000;
/** Log growth that also triggers a snapshot. If the last snapshot was larger, its size is used, to limit write amplification. */
const SNAPSHOT_LOG_BYTES = 16 << 20;
/** Refusals are kept until the proposer reads them, right after the entry is applied. */
const MAX_KEPT_REFUSALS = 1_024;

/** An applied proposal: its log index, and the actions that were refused. */
export interface ProposalResult {
  index: LogIndex;
  refusals: readonly Refusal[];
}

export interface ReplicaOptions {
  raft: RaftServer;
  store: Store;
  clock: Clock;
  logger: Logger;
  /** Called for each applied proposal with the milliseconds from the proposal until it was applied here. */
  onProposed?: ((ms: Millis) => void) | undefined;
}

type ChangeListener = (changes: ChangeSet, view: StoreView) => void;
type LeadershipListener = (leading: boolean) => void;

/**
 * The replicated store: proposes changes to the Raft log and applies committed entries in order. `leading` becomes true
 * only after this manager has applied everything that earlier leaders committed.
 */
export class Replica {
  readonly #raft: RaftServer;
  readonly #store: Store;
  readonly #clock: Clock;
  readonly #log: Logger;
  readonly #onProposed: (ms: Millis) => void;
  readonly #proposals = new Semaphore(MAX_IN_FLIGHT, MAX_QUEUED);
  /** The keys that each proposal in flight writes, by a promise for its end. */
  readonly #inFlight = new Map<Promise<void>, Set<string>>();
  readonly #refusals = new Map<LogIndex, readonly Refusal[]>();
  readonly #changeListeners = new Set<ChangeListener>();
  readonly #leadershipListeners = new Set<LeadershipListener>();
  readonly #waiters = new Set<{ index: LogIndex; resolve: () => void }>();
  #applied: LogIndex = 0;
  #snapshotAt: LogIndex = 0;
  #snapshotBytes = 0;
  #bytesSinceSnapshot = 0;
  #snapshotting = false;
  #leadingTerm = 0;
  #electedTerm = 0;
  #leaderlessSince: Millis | undefined;
  #stopped = false;
  #unsubscribe: () => void = () => {};
  #applying: Promise<void> = Promise.resolve();

  constructor(options: ReplicaOptions) {
    this.#raft = options.raft;
    this.#store = options.store;
    this.#clock = options.clock;
    this.#log = options.logger;
    this.#onProposed = options.onProposed ?? (() => {});
  }

  /** Starts applying entries. `onFailure` is called if an entry cannot be applied; the replica has stopped then. */
  start(onFailure: (error: unknown) => void): void {
    this.#unsubscribe = this.#raft.onStatus((status) => this.#onStatus(status));
    this.#applying = this.#applyCommitted().catch((error) => {
      if (!this.#stopped) onFailure(error);
    });
    this.#onStatus(this.#raft.status());
  }

  /** The state applied so far on this manager. */
  view(): StoreView {
    return this.#store.view();
  }

  /** A copy of the store, to try changes in. */
  fork(): Store {
    return this.#store.fork();
  }

  /** A state with every change that any manager acknowledged before the call. */
  async linearizableView(timeoutMs: Millis = LEADER_WAIT_MS): Promise<StoreView> {
    const startedAt = elapsed(this.#clock);
    for (;;) {
      const left = this.waitLeft(startedAt, timeoutMs);
      if (left <= 0)
        throw this.#leaderlessSince === undefined
          ? new CreelError("timeout", { what: "the leader", ms: timeoutMs })
          : new CreelError("no_leader");
      try {
        await withTimeout(this.#clock, Math.ceil(left), "the leader", this.#raft.readIndex());
        return this.view();
      } catch (error) {
        if (!isCreelError(error, "timeout") && !isCreelError(error, "no_leader")) throw error;
      }
    }
  }

  /** How much longer a call that began at `startedAt` waits for a leader. The time that there has been none counts too. */
  waitLeft(startedAt: Millis, timeoutMs: Millis = LEADER_WAIT_MS): Millis {
    const lastChance = (this.#leaderlessSince ?? Number.POSITIVE_INFINITY) + LEADER_WAIT_MS;
    return Math.min(startedAt + timeoutMs, lastChance) - elapsed(this.#clock);
  }

  /** Whether this manager leads and has applied everything that earlier leaders committed. */
  get leading(): boolean {
    return this.#leadingTerm !== 0;
  }

  /** host:port of the leader; empty while there is none. */
  leaderAddr(): string {
    const { leader, peers } = this.#raft.status();
    return peers.find((peer) => peer.id === leader)?.address ?? "";
  }

  /** Throws `not_leader` (or `no_leader`) unless this manager leads. */
  requireLeader(): void {
    if (this.leading) return;
    // An elected leader that is still applying old entries names no leader; it will lead in a moment.
    const leader = this.#raft.status().role === "leader" ? "" : this.leaderAddr();
    throw leader === "" ? new CreelError("no_leader") : new CreelError("not_leader", { leader });
  }

  status(): RaftStatus {
    return this.#raft.status();
  }

  /** Proposes one entry and resolves once it has been applied here. */
  propose(actions: Action[]): Promise<ProposalResult> {
    const ended = Promise.withResolvers<void>();
    this.#inFlight.set(ended.promise, writtenKeys(actions));
    const end = (): void => {
      this.#inFlight.delete(ended.promise);
      ended.resolve();
    };
    let appended: Promise<LogIndex> | undefined;
    const result = this.#proposals.run(async () => {
      const start = this.#clock.now();
      const entry = Entry.encode({
        time: start,
        actions,
        featureLevel: levelOfEntry(actions, this.view()),
      }).finish();
      appended = this.#raft.propose(entry);
      const index = await withTimeout(
        this.#clock,
        PROPOSE_TIMEOUT_MS,
        "a majority of the managers",
        appended,
      );
      await this.waitApplied(index);
      this.#onProposed(this.#clock.now() - start);
      return { index, refusals: this.#refusals.get(index) ?? [] };
    });
    // after a timeout, the entry is still in flight
    void result.then(end, () => (appended ? appended.then(end, end) : end()));
    return result;
  }

  /** For each proposal in flight that writes any of the keys, a promise that resolves once it is applied or has failed. */
  proposalsWriting(keys: Set<string>): Promise<void>[] {
    return [...this.#inFlight].flatMap(([ended, written]) => (written.isDisjointFrom(keys) ? [] : [ended]));
  }

  /** Like `propose`, but throws the error of the first action that is refused. */
  async commit(actions: Action[]): Promise<LogIndex> {
    const { index, refusals } = await this.propose(actions);
    if (refusals[0]) throw new CreelError(refusals[0].code, refusals[0].params);
    return index;
  }

  /** Resolves once the entry `index` has been applied here. */
  async waitApplied(index: LogIndex): Promise<void> {
    if (this.#applied >= index) return;
    if (this.#stopped) throw new CreelError("stopped", { what: "this manager" });
    const { promise: applied, resolve } = Promise.withResolvers<void>();
    const waiter = { index, resolve };
    this.#waiters.add(waiter);
    try {
      await withTimeout(this.#clock, PROPOSE_TIMEOUT_MS, "this manager's store", applied);
    } finally {
      this.#waiters.delete(waiter);
    }
    if (this.#applied < index) throw new CreelError("stopped", { what: "this manager" });
  }

  /** Called after each applied entry. */
  onChange(listener: ChangeListener): () => void {
    this.#changeListeners.add(listener);
    return () => this.#changeListeners.delete(listener);
  }

  /** Called when `leading` changes. */
  onLeadership(listener: LeadershipListener): () => void {
    this.#leadershipListeners.add(listener);
    return () => this.#leadershipListeners.delete(listener);
  }

  /** Stops applying entries and gives up leadership. The caller stops the Raft server. */
  stop(): void {
    this.#stopped = true;
    this.#unsubscribe();
    this.#setLeading(0);
    for (const waiter of this.#waiters) waiter.resolve();
  }

  /** Resolves when the last entry has been applied, after the Raft server has stopped. */
  finished(): Promise<void> {
    return this.#applying;
  }

  async #applyCommitted(): Promise<void> {
    let sliceStart = this.#clock.now();
    for await (const committed of this.#raft.committed) {
      if (this.#stopped) return;
      this.#apply(committed);
      if (this.#clock.now() - sliceStart < MAX_SLICE_MS) continue;
      await new Promise((resolve) => setImmediate(resolve));
      sliceStart = this.#clock.now();
    }
  }

  #apply(committed: Committed): void {
    const { index } = committed;
    let changes: ChangeSet | undefined;
    if (committed.kind === "entry") {
      changes = this.#store.apply(Entry.decode(committed.data), index);
      this.#bytesSinceSnapshot += committed.data.length;
      if (changes.refusals.length > 0) this.#refusals.set(index, changes.refusals);
      dropOldest(this.#refusals, MAX_KEPT_REFUSALS);
    } else if (committed.kind === "snapshot") {
      changes = this.#store.restore(committed.data);
      this.#log.info({ index, bytes: committed.data.length }, "loaded the state from a Raft snapshot");
      this.#snapshotAt = index;
      this.#snapshotBytes = committed.data.length;
      this.#bytesSinceSnapshot = 0;
    }
    this.#applied = index;
    this.#raft.applied(index);
    if (changes) this.#publish(changes);
    for (const waiter of this.#waiters) if (waiter.index <= index) waiter.resolve();
    this.#maybeSnapshot();
  }

  #publish(changes: ChangeSet): void {
    const view = this.view();
    for (const listener of this.#changeListeners) {
      try {
        listener(changes, view);
      } catch (error) {
        this.#log.error({ error: messageOf(error), index: changes.index }, "a store listener failed");
      }
    }
  }

  #maybeSnapshot(): void {
    const { snapshotInterval, oldSnapshots } = this.view().cluster().spec ?? {};
    const interval = snapshotInterval || DEFAULT_SNAPSHOT_INTERVAL;
    const isDue =
      this.#applied - this.#snapshotAt >= interval ||
      this.#bytesSinceSnapshot >= Math.max(SNAPSHOT_LOG_BYTES, this.#snapshotBytes);
    if (isDue && !this.#snapshotting) void this.#snapshot(oldSnapshots);
  }

  async #snapshot(oldSnapshots: number | undefined): Promise<void> {
    this.#bytesSinceSnapshot = 0;
    this.#snapshotting = true;
    const index = this.#applied;
    try {
      const data = await this.#encode(this.view());
      this.#snapshotBytes = data.length;
      await this.#raft.snapshot(index, data, oldSnapshots);
      this.#snapshotAt = index;
    } catch (error) {
      this.#log.error({ error: messageOf(error), index }, "cannot write a snapshot");
    }
    this.#snapshotting = false;
  }

  /** Encodes in slices of a few milliseconds, so that heartbeats and reads are not delayed. */
  async #encode(view: StoreView): Promise<Uint8Array> {
    const slices: Uint8Array[] = [];
    for (const slice of snapshotSlices(view)) {
      slices.push(slice);
      await new Promise((resolve) => setImmediate(resolve));
    }
    return Buffer.concat(slices);
  }

  #onStatus(status: RaftStatus): void {
    if (this.#stopped) return;
    this.#leaderlessSince = status.leader === 0 ? (this.#leaderlessSince ?? elapsed(this.#clock)) : undefined;
    if (this.#leadingTerm === status.term && status.role === "leader") return;
    if (this.#electedTerm === status.term && status.role === "leader") return;
    this.#setLeading(0);
    if (status.role !== "leader") return;
    this.#electedTerm = status.term;
    void this.#startLeading(status.term);
  }

  /** Waits until the store of the newly elected leader has caught up, then starts to lead. */
  async #startLeading(term: number): Promise<void> {
    const isElected = () => {
      const now = this.#raft.status();
      return !this.#stopped && this.#electedTerm === term && now.role === "leader" && now.term === term;
    };
    while (isElected()) {
      try {
        await this.linearizableView();
        if (isElected()) this.#setLeading(term);
        break;
      } catch (error) {
        this.#log.debug(
          { error: messageOf(error), term },
          "waiting for a majority to confirm the leadership; retrying",
        );
        await sleep(this.#clock, READ_RETRY_MS);
      }
    }
    if (this.#electedTerm === term) this.#electedTerm = 0;
  }

  #setLeading(term: number): void {
    const was = this.leading;
    this.#leadingTerm = term;
    if (was === this.leading) return;
    this.#log.info({ term }, this.leading ? "became the leader" : "no longer the leader");
    for (const listener of this.#leadershipListeners) {
      try {
        listener(this.leading);
      } catch (error) {
        this.#log.error({ error: messageOf(error) }, "a leadership listener failed");
      }
    }
  }
}

/** The cluster's level once the entry is applied. A manager of an older release stops at the entry, rather than drop its fields. */
function levelOfEntry(actions: Action[], view: StoreView): number {
  return actions.reduce(
    (level, { kind }) =>
      kind?.$case === "putCluster" ? Math.max(level, clusterLevel(kind.value.cluster)) : level,
    clusterLevel(view.cluster()),
  );
}
