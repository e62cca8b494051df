import { type Clock, type Millis, sleep } from "@creel/shared";
import type { OverviewChanges } from "@creel/shared/api/overview";
import type { ClusterStatus, Unconfirmed } from "@creel/shared/api/status";
import type { ClusterStats, UsageHistory } from "@creel/shared/api/usage";
import type { ServiceVerdict } from "@creel/shared/api/verdicts";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import { hostnameOf } from "@creel/shared/node-name";
import type { NodeConnector } from "@creel/shared/tls";
import type { RaftServer, RaftStatus } from "node-raft-server";
import type { Replica } from "../../state/replica/replica.ts";
import { isReady } from "../../state/store/mod.ts";
import { nodeName } from "../causes/format.ts";
import { ClusterUsage, type HistoryQuery } from "../usage/cluster-usage.ts";
import type { DeploymentMarks } from "../usage/deployment-marks.ts";
import { LiveUsage } from "../usage/live-usage.ts";
import { ActivityLog } from "./activity.ts";
import { type Health, healthOf, statusOf } from "./health.ts";
import type { RaftHealth } from "./nodes.ts";
import type { StatusSource } from "./services.ts";
import { summariesOf } from "./summaries.ts";
import {
  fullLogProblem,
  isUpToDate,
  missingReports,
  unresponsiveManagers,
  withReports,
  withUnresponsiveManagers,
} from "./unresponsive-managers.ts";
import { serviceVerdicts, type VerdictRequest } from "./verdicts.ts";
import { changeReader, type Snapshot } from "./watch.ts";

/** How long a status waits for a leader: longer than an election takes. */
const LEADER_WAIT_MS = 5_000;
/** How long a line of a watch waits for the leader's confirmation. */
const CONFIRM_WAIT_MS = 3_000;
/** Watchers share a snapshot for this long, unless the state changes. */
const SNAPSHOT_MS = 2_000;
/**
 * Changes within `batchMs` result in one update. After `idleMs` there is one even without a change: problems and verdicts also
 * depend on time, and clients need to detect a lost connection.
 */
const OVERVIEW_PACE = { batchMs: 200, idleMs: 4_000 };
const VERDICT_PACE = { batchMs: 50, idleMs: 200 };

/** Results of probing the nodes directly while the store cannot advance. */
interface ProbeResults {
  /** The store index at the time of the probe. */
  index: number;
  /** Undefined if there was a leader. */
  silent: string[] | undefined;
  reports: Action[];
}

export interface MonitorOptions {
  replica: Replica;
  stalls: RaftServer["stalls"];
  sources: readonly StatusSource[];
  peers: NodeConnector;
  marks: DeploymentMarks;
  clock: Clock;
}

/** Reports the cluster's health from this manager's local state, so it also works without a leader. */
export class Monitor {
  readonly #options: MonitorOptions;
  readonly #activity = new ActivityLog();
  readonly #usage: ClusterUsage;
  readonly #liveUsage: LiveUsage;
  readonly #listeners = new Set<() => void>();
  readonly #stopped = new AbortController();
  #snapshot: { at: Millis; isConfirmed: boolean; value: Snapshot } | undefined;
  #probeResults: ProbeResults | undefined;
  #probing: Promise<void> | undefined;
  /** When this manager's log ran out of disk space; undefined if it has space or another manager leads. */
  #fullSince: Millis | undefined;
  #leader = 0;
  #leaderlessSince: Millis;
  /** When this manager was last in contact with a leader; 0 if not since its start. */
  #confirmedAt: Millis = 0;

  constructor(options: MonitorOptions) {
    const { replica, peers, clock } = options;
    this.#options = options;
    this.#leaderlessSince = clock.now();
    this.#usage = new ClusterUsage(peers, clock);
    this.#liveUsage = new LiveUsage(this.#usage, () => replica.view(), clock);
    replica.onChange((changes, view) => {
      this.#activity.changed(changes, view);
      options.marks.changed(changes, view);
      this.#changed();
    });
  }

  raftChanged({ id, leader, diskFull }: RaftStatus): void {
    const isFull = diskFull && (leader === 0 || leader === id);
    this.#fullSince = isFull ? (this.#fullSince ?? this.#options.clock.now()) : undefined;
    if (leader === this.#leader) return;
    if (leader === 0) this.#leaderlessSince = this.#confirmedAt = this.#options.clock.now();
    this.#leader = leader;
    this.#changed();
  }

  /** Task restarts since this manager's start, by service id. */
  get restarts(): ReadonlyMap<string, number> {
    return this.#activity.restarts;
  }

  raftHealth(): RaftHealth {
    const { replica } = this.#options;
    const view = replica.view();
    const { id, leader, progress } = replica.status();
    const nodeIdOf = (raftId: number) => view.nodeOfMember(raftId)?.id ?? "";
    return {
      selfId: nodeIdOf(id),
      leaderId: nodeIdOf(leader),
      leaderlessSince: this.#leaderlessSince,
      stalls: this.#options.stalls().map((stall) => ({ ...stall, nodeId: nodeIdOf(stall.id) })),
      isReachable: (nodeId) => {
        const node = view.node(nodeId);
        const raftId = node?.manager?.raftId;
        if (raftId === id || raftId === leader) return true;
        // Only the leader has connections to all managers; a follower uses the state that the dispatcher recorded.
        return leader !== 0 && (progress.find((peer) => peer.id === raftId)?.active ?? isReady(node));
      },
    };
  }

  health(): Health {
    const { replica, sources, clock } = this.#options;
    return healthOf({ view: replica.view(), now: clock.now(), sources }, this.raftHealth());
  }

  /** The cluster's status. Linearizable, unless it says that it is unconfirmed. */
  async status(): Promise<ClusterStatus> {
    const isConfirmed = await this.#confirm(LEADER_WAIT_MS);
    await this.#probeNodes();
    return statusOf(this.#observedHealth(), isConfirmed ? undefined : this.#unconfirmed());
  }

  /** The host names of the other managers that may lack a change that was acknowledged before the call. */
  async unreachableManagers(): Promise<string[]> {
    const { replica, peers } = this.#options;
    const { selfId } = this.raftHealth();
    const names = replica
      .view()
      .nodes()
      .map(async (node) =>
        !node.manager || node.id === selfId || (await isUpToDate(node.id, node.manager, peers))
          ? []
          : [hostnameOf(node)],
      );
    return (await Promise.all(names)).flat().sort();
  }

  /** Resource usage of the given services' tasks, or of all containers if `serviceIds` is empty. */
  stats(serviceIds: string[]): Promise<ClusterStats> {
    return this.#usage.stats(this.#options.replica.view(), serviceIds);
  }

  async history(query: HistoryQuery): Promise<UsageHistory> {
    const { replica, marks } = this.#options;
    const history = await this.#usage.history(replica.view(), query);
    return { ...history, Deployments: await marks.list(replica.view(), query.series, history.Start) };
  }

  /** The state and its changes, until `signal` aborts or the manager stops. */
  watch(signal: AbortSignal): AsyncIterable<OverviewChanges> {
    const changesTo = changeReader(this.#liveUsage, this.#activity, this.#options.clock);
    const read = async () =>
      changesTo(this.#currentSnapshot(this.#leader !== 0 && (await this.#confirm(CONFIRM_WAIT_MS))));
    return this.#follow(read, OVERVIEW_PACE, signal, this.#liveUsage);
  }

  /** The verdicts on some services whenever they may have changed, until `signal` aborts or the manager stops. */
  verdicts(request: VerdictRequest, signal: AbortSignal): AsyncIterable<ServiceVerdict[]> {
    const { replica, clock } = this.#options;
    return this.#follow(() => serviceVerdicts(replica.view(), request, clock.now()), VERDICT_PACE, signal);
  }

  stop(): void {
    this.#stopped.abort();
  }

  /** Yields the result of `read` at once, and after changes of the state or of `usage`. Nothing is queued for a slow reader. */
  async *#follow<T>(
    read: () => T | Promise<T>,
    { batchMs, idleMs }: typeof OVERVIEW_PACE,
    until: AbortSignal,
    usage?: LiveUsage,
  ): AsyncGenerator<T> {
    const signal = AbortSignal.any([until, this.#stopped.signal]);
    let changed = new AbortController();
    const wake = () => changed.abort();
    const unsubscribe = usage?.watch(wake);
    this.#listeners.add(wake);
    signal.addEventListener("abort", wake);
    try {
      while (!signal.aborted) {
        changed = new AbortController();
        yield read();
        await sleep(this.#options.clock, batchMs, signal);
        await sleep(this.#options.clock, idleMs, changed.signal);
      }
    } finally {
      unsubscribe?.();
      signal.removeEventListener("abort", wake);
      this.#listeners.delete(wake);
      if (this.#listeners.size === 0) this.#snapshot = undefined;
    }
  }

  /** Whether a leader confirms in time that this manager's state is current. */
  async #confirm(timeoutMs: Millis): Promise<boolean> {
    const { replica, clock } = this.#options;
    // No other manager can know more, and the nodes are asked directly.
    if (this.#fullSince !== undefined && replica.status().peers.length === 1) return true;
    // the status itself reports the failure
    const view = await replica.linearizableView(timeoutMs).catch(() => undefined);
    if (view) this.#confirmedAt = clock.now();
    return view !== undefined;
  }

  #unconfirmed(): Unconfirmed {
    const view = this.#options.replica.view();
    const { selfId } = this.raftHealth();
    const silent = this.#probeResults?.silent;
    const others = silent ? view.nodes().filter(({ id, manager }) => manager && id !== selfId) : [];
    const named = (isSilent: boolean) =>
      others
        .filter(({ id }) => silent?.includes(id) === isSilent)
        .map(hostnameOf)
        .sort();
    return {
      AsOf: new Date(this.#confirmedAt || view.time).toISOString(),
      Manager: nodeName(view, selfId),
      Responding: named(false),
      Silent: named(true),
    };
  }

  get #isStoreStalled(): boolean {
    return this.#leader === 0 || this.#fullSince !== undefined;
  }

  async #probeNodes(): Promise<void> {
    if (!this.#isStoreStalled) {
      this.#probeResults = undefined;
      return;
    }
    const { replica, peers, clock } = this.#options;
    const view = replica.view();
    this.#probing ??= Promise.all([
      this.#leader === 0 ? unresponsiveManagers(view, this.raftHealth().selfId, peers) : undefined,
      this.#fullSince === undefined ? [] : missingReports(view, this.#usage, clock.now()),
    ]).then(([silent, reports]) => {
      this.#probeResults = { index: view.index, silent, reports };
      this.#probing = undefined;
    });
    await this.#probing;
  }

  #observedHealth(): Health {
    const { replica, sources, clock } = this.#options;
    const probed = this.#probeResults;
    if (!this.#isStoreStalled || probed?.index !== replica.view().index) return this.health();
    const [raft, now] = [this.raftHealth(), clock.now()];
    const view =
      probed.reports.length > 0 ? withReports(replica.fork(), probed.reports, now) : replica.view();
    const health = healthOf({ view, now, sources }, raft);
    const full = this.#fullSince === undefined ? [] : [fullLogProblem(view, raft.selfId, this.#fullSince)];
    const problems = [
      ...full,
      ...health.problems.map((each) => withUnresponsiveManagers(each, view, probed.silent ?? [])),
    ];
    return { ...health, problems };
  }

  #currentSnapshot(isConfirmed: boolean): Snapshot {
    const at = this.#options.clock.now();
    if (this.#snapshot?.isConfirmed !== isConfirmed || Math.abs(at - this.#snapshot.at) >= SNAPSHOT_MS) {
      void this.#probeNodes();
      const health = this.#observedHealth();
      const status = statusOf(health, isConfirmed ? undefined : this.#unconfirmed());
      const value = { index: health.view.index, status, ...summariesOf(health) };
      this.#snapshot = { at, isConfirmed, value };
    }
    return this.#snapshot.value;
  }

  #changed(): void {
    this.#snapshot = undefined;
    for (const listener of this.#listeners) listener();
  }
}
