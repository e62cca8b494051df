import { type Clock, type Millis, withTimeout } from "@creel/shared";
import type { OverviewChanges } from "@creel/shared/api/overview";
import type { ClusterStatus } from "@creel/shared/api/status";
import type { ClusterStats, UsageHistory } from "@creel/shared/api/usage";
import type { ServiceVerdict } from "@creel/shared/api/verdicts";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import type { NodeConnector } from "@creel/shared/tls";
import type { RaftServer, RaftStatus } from "node-raft-server";
import type { Replica } from "../../state/replica/replica.ts";
import { isReady } from "../../state/store/mod.ts";
import { ClusterUsage, type HistoryQuery } from "../usage/cluster-usage.ts";
import { LiveUsage } from "../usage/live-usage.ts";
import { ActivityLog } from "./activity.ts";
import { type Health, healthOf, statusOf } from "./health.ts";
import type { RaftFacts } from "./nodes.ts";
import type { StatusSource } from "./services.ts";
import { fullLogFinding, missingReports, namingSilent, silentManagers, withReports } from "./standstill.ts";
import { summariesOf } from "./summaries.ts";
import { followVerdicts, type VerdictRequest } from "./verdicts.ts";
import { type Snapshot, watch } from "./watch.ts";

/** How long a status waits for a leader: longer than an election takes. */
const LEADER_WAIT_MS = 5_000;
/** Watchers share a snapshot for so long, unless the state changes. */
const SNAPSHOT_MS = 2_000;

/** What the nodes have answered while the state stands still. */
interface Answers {
  /** Of the state. */
  index: number;
  silent: string[];
  reports: Action[];
}

export interface MonitorOptions {
  replica: Replica;
  stalls: RaftServer["stalls"];
  sources: readonly StatusSource[];
  peers: NodeConnector;
  clock: Clock;
}

/** Tells how the cluster is, from this manager's own copy of the state: so it also does without a leader. */
export class Monitor {
  readonly #options: MonitorOptions;
  readonly #activity = new ActivityLog();
  readonly #usage: ClusterUsage;
  readonly #liveUsage: LiveUsage;
  readonly #listeners = new Set<() => void>();
  readonly #stopped = new AbortController();
  #snapshot: { at: Millis; value: Snapshot } | undefined;
  #answers: Answers | undefined;
  #asking: Promise<void> | undefined;
  /** Since when this manager cannot write its log while no other leads. */
  #fullSince: Millis | undefined;
  #leader = 0;
  #leaderlessSince: Millis;

  constructor(options: MonitorOptions) {
    const { replica, peers, clock } = options;
    this.#options = options;
    this.#leaderlessSince = clock.now();
    this.#usage = new ClusterUsage(peers, clock);
    this.#liveUsage = new LiveUsage(this.#usage, () => replica.view(), clock);
    replica.onChange((changes, view) => {
      this.#activity.changed(changes, view);
      this.#changed();
    });
  }

  raftChanged({ id, leader, diskFull }: RaftStatus): void {
    const isFull = diskFull && (leader === 0 || leader === id);
    this.#fullSince = isFull ? (this.#fullSince ?? this.#options.clock.now()) : undefined;
    if (leader === this.#leader) return;
    if (leader === 0) this.#leaderlessSince = this.#options.clock.now();
    this.#leader = leader;
    this.#changed();
  }

  /** How often each service's tasks were restarted since this manager's start, by the services' ids. */
  get restarts(): ReadonlyMap<string, number> {
    return this.#activity.restarts;
  }

  raftFacts(): RaftFacts {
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
    return healthOf({ view: replica.view(), now: clock.now(), sources }, this.raftFacts());
  }

  /** With all changes that were acknowledged before the call, if there is a leader. */
  async status(): Promise<ClusterStatus> {
    const { replica, clock } = this.#options;
    // without a leader, that is what the status says
    await withTimeout(clock, LEADER_WAIT_MS, "the leader", replica.linearizableView()).catch(() => {});
    await this.#askNodes();
    return statusOf(this.#observedHealth());
  }

  /** The containers of all nodes, or the tasks of some services. */
  stats(serviceIds: string[]): Promise<ClusterStats> {
    return this.#usage.stats(this.#options.replica.view(), serviceIds);
  }

  history(query: HistoryQuery): Promise<UsageHistory> {
    return this.#usage.history(this.#options.replica.view(), query);
  }

  /** The state and its changes, until `signal` aborts or the manager stops. */
  watch(signal: AbortSignal): AsyncIterable<OverviewChanges> {
    const onChange = this.#onChange.bind(this);
    const { clock } = this.#options;
    const sources = { snapshot: () => this.#current(), onChange, usage: this.#liveUsage, clock };
    return watch({ ...sources, activity: this.#activity }, AbortSignal.any([signal, this.#stopped.signal]));
  }

  /** The verdicts on some services whenever they may have changed, until `signal` aborts or the manager stops. */
  verdicts(request: VerdictRequest, signal: AbortSignal): AsyncIterable<ServiceVerdict[]> {
    const { replica, clock } = this.#options;
    const sources = { view: () => replica.view(), onChange: this.#onChange.bind(this), clock };
    return followVerdicts(sources, request, AbortSignal.any([signal, this.#stopped.signal]));
  }

  stop(): void {
    this.#stopped.abort();
  }

  #onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => {
      this.#listeners.delete(listener);
      if (this.#listeners.size === 0) this.#snapshot = undefined;
    };
  }

  get #standsStill(): boolean {
    return this.#leader === 0 || this.#fullSince !== undefined;
  }

  async #askNodes(): Promise<void> {
    if (!this.#standsStill) {
      this.#answers = undefined;
      return;
    }
    const { replica, peers, clock } = this.#options;
    const view = replica.view();
    this.#asking ??= Promise.all([
      this.#leader === 0 ? silentManagers(view, this.raftFacts().selfId, peers) : [],
      this.#fullSince === undefined ? [] : missingReports(view, this.#usage, clock.now()),
    ]).then(([silent, reports]) => {
      this.#answers = { index: view.index, silent, reports };
      this.#asking = undefined;
    });
    await this.#asking;
  }

  #observedHealth(): Health {
    const { replica, sources, clock } = this.#options;
    const answers = this.#answers;
    if (!this.#standsStill || answers?.index !== replica.view().index) return this.health();
    const [raft, now] = [this.raftFacts(), clock.now()];
    const view =
      answers.reports.length > 0 ? withReports(replica.fork(), answers.reports, now) : replica.view();
    const health = healthOf({ view, now, sources }, raft);
    const full = this.#fullSince === undefined ? [] : [fullLogFinding(view, raft.selfId, this.#fullSince)];
    const findings = [...full, ...health.findings.map((each) => namingSilent(each, view, answers.silent))];
    return { ...health, findings };
  }

  #current(): Snapshot {
    const at = this.#options.clock.now();
    if (!this.#snapshot || Math.abs(at - this.#snapshot.at) >= SNAPSHOT_MS) {
      void this.#askNodes();
      const health = this.#observedHealth();
      const value = { index: health.view.index, status: statusOf(health), ...summariesOf(health) };
      this.#snapshot = { at, value };
    }
    return this.#snapshot.value;
  }

  #changed(): void {
    this.#snapshot = undefined;
    for (const listener of this.#listeners) listener();
  }
}
