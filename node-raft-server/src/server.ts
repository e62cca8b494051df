import { type Clock, CreelError, elapsed, invalid, sleep, type Timer } from "@creel/shared";
import { CommittedStream } from "./committed-stream.ts";
import { LinearizableReads } from "./linearizable-reads.ts";
import { errorOf, type NativeEvent, type NativeRaft, type NativeStatus, openNode } from "./native.ts";
import type { RaftOptions } from "./options.ts";
import { Pace } from "./pace.ts";
import { PendingRequests } from "./pending-requests.ts";
import type {
  Committed,
  LogIndex,
  Peer,
  PeerProgress,
  RaftServer,
  RaftStatus,
  Stall,
  Transport,
} from "./types.ts";

const MAX_PROPOSALS = 4096;
const MAX_PROPOSAL_BYTES = 128 << 20;
const CATCH_UP_POLL_MS = 50;
/** Timeout of linearizable reads, in election timeouts. */
const READ_TIMEOUT_ELECTIONS = 5;

const NO_MEMBERS = { voters: [], learners: [], peers: [] };

/** Opens a Raft node; resolves when it has read its log. */
export async function openRaft(options: RaftOptions): Promise<RaftServer> {
  const server = new Server(options);
  await server.open();
  return server;
}

class Server implements RaftServer {
  readonly committed: AsyncIterable<Committed>;
  readonly closed: Promise<CreelError | undefined>;
  readonly #options: RaftOptions;
  readonly #clock: Clock;
  readonly #tickMs: number;
  readonly #electionTicks: number;
  readonly #pace: Pace;
  readonly #stream: CommittedStream;
  readonly #proposals = new PendingRequests(MAX_PROPOSALS, MAX_PROPOSAL_BYTES);
  readonly #reads: LinearizableReads;
  readonly #listeners = new Set<(status: RaftStatus) => void>();
  readonly #transport: Transport;
  #native: NativeRaft | undefined;
  #status: Omit<RaftStatus, "applied"> | undefined;
  #opened: () => void = () => {};
  #close: (error?: CreelError) => void = () => {};
  #error: CreelError | undefined;
  #ticker: Timer | undefined;
  #ticks = 0;
  #parts = 0;
  /** Accumulates fractions of a tick while the election timeout is extended. */
  #partialTick = 0;
  #idleTicks = 0;
  #isQuiesced = false;
  #stopping = false;

  constructor(options: RaftOptions) {
    this.#options = options;
    this.#clock = options.clock;
    this.#tickMs = options.tickMs ?? 100;
    this.#electionTicks = options.electionTicks ?? 10;
    this.#pace = new Pace(options.id, this.#electionMs, this.#clock);
    this.#stream = new CommittedStream((bytes) => this.#native?.consumed(bytes));
    this.committed = this.#stream;
    this.closed = new Promise((resolve) => {
      this.#close = resolve;
    });
    this.#reads = new LinearizableReads({
      clock: this.#clock,
      sendReadIndex: (id) => this.#native?.readIndex(id),
      nextId: () => this.#proposals.nextId(),
      whenApplied: (index, done) => this.#stream.whenApplied(index, done),
      leader: () => this.#status?.leader ?? 0,
      retryMs: Math.max(this.#tickMs, this.#electionMs / 5),
      // Slow members delay a read twice: in the round of heartbeats, and until the log is applied.
      timeoutMs: () =>
        Math.max(this.#electionMs * READ_TIMEOUT_ELECTIONS, 2 * this.#pace.timeoutMs - this.#pace.minimumMs),
    });
    this.#transport = options.transport({
      deliver: (from, message, stall) => {
        this.#pace.onMessage(from, stall);
        return this.receive(from, message);
      },
      partArrived: () => void this.#parts++,
      stall: () => this.#pace.own,
      unreachable: (id) => this.#native?.unreachable(id),
      snapshotSent: (id, arrived) => this.#native?.snapshotSent(id, arrived),
    });
  }

  async open(): Promise<void> {
    const options = this.#options;
    const ready = new Promise<void>((resolve) => {
      this.#opened = resolve;
    });
    try {
      this.#native = await (options.open ?? openNode)(
        {
          dir: options.dir,
          id: options.id,
          electionTicks: this.#electionTicks,
          heartbeatTicks: options.heartbeatTicks ?? 1,
          maxEntryBytes: options.maxEntryBytes ?? 8 << 20,
          logTail: options.logTail ?? 1000,
          windowBytes: options.windowBytes ?? 64 << 20,
          minFreeBytes: options.minFreeBytes ?? 32 << 20,
          reserveBytes: options.reserveBytes ?? 0,
          ...(options.bootstrap && { bootstrap: options.bootstrap }),
          ...(options.state && { state: options.state }),
          ...(options.join && { join: options.join }),
          ...(options.encryptionKey && { key: options.encryptionKey }),
          ...(options.forceNewClusterAddress !== undefined && {
            soleAddress: options.forceNewClusterAddress,
          }),
          ...(options.electionSeed !== undefined && { electionSeed: options.electionSeed }),
        },
        (events) => {
          for (const event of events) this.#handleEvent(event);
        },
      );
    } catch (error) {
      this.#transport.close();
      throw error;
    }
    await ready;
    this.#tick();
  }

  async propose(entry: Uint8Array): Promise<LogIndex> {
    const index = await this.#proposals.add(entry.length, (id) => this.#requireRunning().propose(id, entry));
    return index;
  }

  readIndex(): Promise<LogIndex> {
    if (this.#stopReason) return Promise.reject(this.#stopReason);
    return this.#reads.read();
  }

  applied(index: LogIndex): void {
    this.#stream.applied(index);
  }

  async snapshot(index: LogIndex, data: Uint8Array, keepOld = 0): Promise<void> {
    await this.#request((native, id) => native.snapshot(id, index, data, keepOld));
  }

  async addLearner(peer: Peer): Promise<void> {
    await this.#request((native, id) => native.change(id, "learner", peer));
  }

  async promote(id: number): Promise<void> {
    this.#requireLeader();
    const peer = this.status().peers.find((p) => p.id === id);
    if (!peer) throw invalid(`raft node ${id} is not a member of the group`);
    if (this.status().voters.includes(id)) return;
    await this.#waitForLearner(id);
    await this.#request((native, request) => native.change(request, "voter", peer));
  }

  async remove(id: number): Promise<void> {
    this.#requireLeader();
    const { voters, id: own } = this.status();
    if (id === own && voters.length > 1) {
      const next = this.#bestSuccessor();
      if (next === undefined) throw new CreelError("no_leader");
      await this.transferLeader(next);
      throw new CreelError("not_leader", { leader: next });
    }
    await this.#request((native, request) => native.change(request, "remove", { id, address: "" }));
  }

  async updatePeer(peer: Peer): Promise<void> {
    const { voters, learners } = this.status();
    const kind = voters.includes(peer.id) ? "voter" : learners.includes(peer.id) ? "learner" : undefined;
    if (!kind) throw invalid(`raft node ${peer.id} is not a member of the group`);
    await this.#request((native, id) => native.change(id, kind, peer));
  }

  async transferLeader(to: number): Promise<void> {
    if (to === this.status().id && this.status().role === "leader") return;
    await this.#request((native, id) => native.transferLeader(id, to));
    const ms = this.#pace.timeoutMs * 2;
    const arrived = await this.#until(() => this.#status?.leader === to, ms);
    if (!arrived) throw new CreelError("timeout", { what: `raft node ${to}`, ms });
  }

  campaign(): void {
    this.#requireRunning().campaign();
  }

  status(): RaftStatus {
    return { ...this.#status!, applied: this.#stream.appliedIndex };
  }

  received(): number {
    return this.#parts + this.status().lastIndex;
  }

  stalls(): (Stall & { id: number })[] {
    return this.#pace.stalls();
  }

  setElectionTicks(ticks: number): void {
    this.#pace.minimumMs = Math.max(ticks, this.#electionTicks) * this.#tickMs;
  }

  onStatus(listener: (status: RaftStatus) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  receive(from: number, message: Uint8Array): boolean {
    return this.#native !== undefined && !this.#stopping && this.#native.receive(from, message);
  }

  async stop(): Promise<void> {
    if (!this.#stopping) {
      this.#stopping = true;
      this.#ticker?.cancel();
      this.#native?.stop();
    }
    await this.closed;
  }

  get failure(): CreelError | undefined {
    return this.#error;
  }

  get #electionMs(): number {
    return this.#tickMs * this.#electionTicks;
  }

  get #stopReason(): CreelError | undefined {
    return (
      this.#error ?? (this.#stopping ? new CreelError("stopped", { what: "the Raft server" }) : undefined)
    );
  }

  #requireRunning(): NativeRaft {
    if (this.#stopReason) throw this.#stopReason;
    return this.#native!;
  }

  #request(send: (native: NativeRaft, id: number) => void): Promise<LogIndex> {
    return this.#proposals.add(0, (id) => send(this.#requireRunning(), id));
  }

  #requireLeader(): void {
    const { role, leader } = this.status();
    if (role !== "leader") throw new CreelError("not_leader", { leader: leader || "unknown" });
  }

  #bestSuccessor(): number | undefined {
    const { id, voters, progress } = this.status();
    const others = progress.filter((p) => p.id !== id && p.active && voters.includes(p.id));
    return others.sort((a, b) => b.matched - a.matched)[0]?.id;
  }

  /**
   * A learner has caught up once it gets all that the log had within an election timeout. A voter that takes longer would delay
   * commits, and heartbeats would wait behind its entries until the leader steps down.
   */
  async #waitForLearner(id: number): Promise<void> {
    const ms = this.#options.promoteTimeoutMs ?? 30_000;
    const progress = (): PeerProgress | undefined => this.#status?.progress.find((p) => p.id === id);
    const nextRound = () => ({
      // the status may be a tick older than what was applied
      index: Math.max(this.status().lastIndex, this.#stream.appliedIndex),
      until: elapsed(this.#clock) + this.#pace.timeoutMs,
    });
    let round = nextRound();
    const caughtUp = () => {
      this.#requireLeader();
      if (elapsed(this.#clock) > round.until) round = nextRound();
      const found = progress();
      return found?.active === true && !found.snapshot && found.matched >= round.index;
    };
    if (!(await this.#until(caughtUp, ms))) throw new CreelError("timeout", { what: `raft node ${id}`, ms });
  }

  async #until(reached: () => boolean, ms: number): Promise<boolean> {
    const deadline = elapsed(this.#clock) + ms;
    while (!reached()) {
      if (this.#stopReason) throw this.#stopReason;
      if (elapsed(this.#clock) >= deadline) return false;
      await sleep(this.#clock, Math.min(CATCH_UP_POLL_MS, this.#tickMs));
    }
    return true;
  }

  /** The only member of a group sends no heartbeats, so it needs few ticks while nothing happens. */
  #tick(): void {
    const status = this.#status;
    const isAlone = status?.role === "leader" && status.peers.length === 1 && !status.diskFull;
    this.#isQuiesced = isAlone && this.#idleTicks++ >= this.#electionTicks;
    const pause = this.#isQuiesced ? this.#electionMs : this.#tickMs;
    const dueAt = elapsed(this.#clock) + pause;
    this.#ticker = this.#clock.after(pause, () => {
      if (this.#stopping || this.#error) return;
      this.#pace.onTick(elapsed(this.#clock) - dueAt);
      // raft-rs counts a fixed number of ticks. Heartbeats keep their rate, for members with a shorter timeout.
      this.#partialTick += isAlone ? 1 : this.#electionMs / this.#pace.timeoutMs;
      if (this.#partialTick >= 1) this.#native!.tick();
      else if (this.#status?.role === "leader") this.#native!.heartbeat();
      this.#partialTick %= 1;
      if (++this.#ticks % this.#electionTicks === 0) this.#announce();
      this.#tick();
    });
  }

  /**
   * A learner never initiates messages, so the others would not discover its new address. If it has missed
   * its promotion, the group may have no quorum without it.
   */
  #announce(): void {
    const { id, role, leader, peers, removed } = this.status();
    if (role !== "learner" || leader !== 0 || removed) return;
    const known = new Map([...(this.#options.join ?? []), ...peers].map((peer) => [peer.id, peer]));
    for (const peer of known.values()) if (peer.id !== id) this.#transport.announce?.(peer);
  }

  #handleEvent(event: NativeEvent): void {
    // reads change nothing that a tick would report
    if (event.kind !== "read") this.#idleTicks = 0;
    if (this.#isQuiesced && this.#idleTicks === 0) {
      this.#ticker?.cancel();
      this.#tick();
    }
    switch (event.kind) {
      case "send":
        this.#transport.send({ id: event.to, address: event.address }, event.data, event.snapshot);
        break;
      case "entry":
      case "snapshot":
      case "membership":
      case "reached":
        this.#stream.push(event);
        break;
      case "done":
        // proposals resolve once the consumer has applied them; other requests have an index that is applied already
        this.#stream.whenApplied(event.index, () => this.#proposals.resolve(event.id, event.index));
        break;
      case "read":
        this.#reads.onReadIndex(event.id, event.index);
        break;
      case "failed":
        this.#proposals.reject(event.id, errorOf(event.code, event.text));
        this.#reads.onFailure(event.id, errorOf(event.code, event.text));
        break;
      case "status":
        this.#updateStatus(event.status);
        break;
      case "wrote":
        this.#pace.onWrite(event.ms);
        break;
      case "log":
        this.#options.logger?.debug(event.text);
        break;
      case "warning":
        this.#options.logger?.warn(event.text);
        break;
      case "fatal":
        this.#end(errorOf(event.code, event.text));
        break;
      case "stopped":
        this.#end();
        this.#transport.close();
        this.#native?.release();
        this.#close(this.#error);
        break;
    }
  }

  #updateStatus(update: NativeStatus): void {
    const previous = this.#status;
    const status = { ...NO_MEMBERS, ...previous, ...update };
    this.#status = status;
    this.#opened();
    const unchanged =
      update.voters === undefined &&
      previous?.role === status.role &&
      previous.leader === status.leader &&
      previous.term === status.term &&
      previous.diskFull === status.diskFull &&
      previous.removed === status.removed;
    if (unchanged) return;
    for (const listener of [...this.#listeners]) listener(this.status());
  }

  /** Rejects all pending requests and ends the stream. */
  #end(error?: CreelError): void {
    this.#error ??= error;
    if (this.#status && this.#error) this.#status = { ...this.#status, role: "follower", leader: 0 };
    const reason = this.#stopReason ?? new CreelError("stopped", { what: "the Raft server" });
    this.#ticker?.cancel();
    this.#proposals.rejectAll(reason);
    this.#reads.rejectAll(reason);
    this.#stream.end(this.#error);
    if (error && !this.#stopping) void this.stop();
    this.#opened();
  }
}
