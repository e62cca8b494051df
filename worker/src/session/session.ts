import {
  Backoff,
  type Clock,
  elapsed,
  isCreelError,
  type Logger,
  messageOf,
  messageWithHint,
  type Random,
  sleep,
  type Timer,
} from "@creel/shared";
import type { AttachmentRequest } from "@creel/shared/gen/cluster/v1/dispatcher.ts";
import type { DispatcherConnector } from "../dependencies.ts";
import type { Reporter } from "../reporter/reporter.ts";
import { SessionFailureCounter } from "./failures.ts";
import { RemovalEvidence } from "./removal.ts";
import { type SessionHandlers, SessionStream, type StreamEnd } from "./session-stream.ts";

const PROTOCOL = 1;
/** Time allowed for a manager to accept the stream, since a hung process still accepts connections. Doubles with each attempt. */
const MIN_ACCEPT_TIMEOUT_MS = 2000;
const MAX_ACCEPT_TIMEOUT_MS = 10_000;
/** Time allowed for the leader to process a goodbye. */
const GOODBYE_TIMEOUT_MS = 2_000;
/** Reports within this interval are batched. */
const BATCH_MS = 2;
/** Delay before following a redirect to the leader. */
const REDIRECT_MS = 20;

export interface SessionOptions {
  managers: string[];
  connect: DispatcherConnector;
  dataPathAddr: string;
  clock: Clock;
  random: Random;
  logger: Logger;
  reporter: Reporter;
  handlers: SessionHandlers;
}

/** Keeps a stream to the leader open: finds the leader, and reconnects when a stream ends. */
export class Session {
  readonly failures: SessionFailureCounter;
  readonly #options: SessionOptions;
  readonly #stop = new AbortController();
  #managers: string[];
  #leader: string | undefined;
  #stream: SessionStream | undefined;
  #acceptTimeoutMs = MIN_ACCEPT_TIMEOUT_MS;
  #done: Promise<void> | undefined;
  /** Resolves when the assignments of all ended streams are applied. The next stream does not wait for that to send heartbeats. */
  #assigned: Promise<void> = Promise.resolve();
  #isApplying = false;
  #error = "";
  #batch: Timer | undefined;
  /** Counts changes of the node's description. */
  #descriptionVersion = 0;

  constructor(options: SessionOptions) {
    this.#options = options;
    this.failures = new SessionFailureCounter(options.clock);
    this.#managers = [...options.managers];
  }

  start(): void {
    this.#done = this.#run();
  }

  async stop(): Promise<void> {
    this.#stop.abort();
    this.#stream?.close();
    await this.#done;
    await this.#assigned;
  }

  /** Closes the current stream. The next one is opened as soon as the engine describes the node. */
  reconnect(): void {
    this.#stream?.close();
  }

  /** Adds manager addresses. A new one triggers a reconnect, as the current stream may lead to a manager's old address. */
  addManagers(addrs: string[]): void {
    const added = addrs.filter((addr) => !this.#managers.includes(addr));
    if (added.length === 0) return;
    this.#managers = [...added, ...this.#managers];
    this.reconnect();
  }

  /** Stops permanently and notifies the leader, so that it need not wait for missed heartbeats. */
  async leave(): Promise<void> {
    this.#stop.abort();
    const stream = this.#stream;
    if (stream?.established) {
      const ended = new Promise<void>((resolve) => stream.onEnd(resolve));
      stream.send({ $case: "goodbye", value: {} });
      await Promise.race([ended, sleep(this.#options.clock, GOODBYE_TIMEOUT_MS)]);
    }
    await this.stop();
  }

  /** Whether this node has a session with the leader. */
  get connected(): boolean {
    return this.#stream?.established ?? false;
  }

  /** Why the last attempt to open a session failed; empty while there is one. */
  get error(): string {
    return this.connected ? "" : this.#error;
  }

  /** Schedules a batch of pending task statuses and acknowledgements. */
  scheduleReports(): void {
    if (this.#batch !== undefined) return;
    this.#batch = this.#options.clock.after(BATCH_MS, () => {
      this.#batch = undefined;
      if (this.connected) this.#stream?.sendReports();
    });
  }

  /** Reports all attachments of the node's containers to cluster networks; does nothing without a session. */
  sendAttachments(attachments: AttachmentRequest[]): void {
    if (this.connected) this.#stream?.send({ $case: "attachments", value: { attachments } });
  }

  /** The node's description has changed; a session that is being opened sends the new one afterwards. */
  async sendDescription(): Promise<void> {
    this.#descriptionVersion++;
    const stream = this.#stream;
    if (!stream?.established) return;
    await this.#options.handlers.describe().then(
      ({ description }) => stream.send({ $case: "description", value: description }),
      () => stream.close(),
    );
  }

  async #run(): Promise<void> {
    const { clock, random, logger } = this.#options;
    const backoff = new Backoff(100, 1000, random);
    // shorter, to find a manager soon after its machine is back
    const unreachableBackoff = new Backoff(100, 250, random);
    const removal = new RemovalEvidence();
    let next = Math.floor(random.next() * this.#managers.length);
    while (!this.#stop.signal.aborted) {
      const addr = this.#leader ?? this.#managers[next++ % this.#managers.length]!;
      this.#leader = undefined;
      const { established, error, leader } = await this.#connect(addr).catch((error: unknown) => ({
        established: false,
        error,
        leader: undefined,
      }));
      if (this.#stop.signal.aborted) return;
      if (removal.isCertain({ established, error }, elapsed(clock))) {
        await this.#assigned;
        this.#options.handlers.onRemoved();
      }
      if (isCreelError(error, "node_copied") || isCreelError(error, "session_replaced"))
        this.#options.handlers.onContested?.();
      const unreachable = isCreelError(error, "remote_unreachable") && !established;
      if (established) backoff.reset();
      if (!unreachable) unreachableBackoff.reset();
      if (leader !== undefined && leader !== addr) {
        this.#leader = leader;
        await sleep(clock, REDIRECT_MS, this.#stop.signal);
        continue;
      }
      this.#error = error === undefined ? "" : messageWithHint(error);
      const retryMs = (unreachable ? unreachableBackoff : backoff).next();
      logger.info(
        { addr, error: error && messageOf(error), retryMs: Math.round(retryMs) },
        "session with the manager ended; reconnecting",
      );
      await sleep(clock, retryMs, this.#stop.signal);
    }
  }

  /** Opens a session with the manager at `addr`; resolves when it has ended. */
  async #connect(addr: string): Promise<StreamEnd & { established: boolean }> {
    const { connect, dataPathAddr, handlers } = this.#options;
    const descriptionVersion = this.#descriptionVersion;
    const { description, instance } = await handlers.describe();
    const tasks = await handlers.taskStates();
    if (this.#stop.signal.aborted) return { established: false, error: undefined, leader: undefined };
    const connection = await connect(addr);
    if (this.#stop.signal.aborted) connection.close();
    const stream = new SessionStream(connection, {
      ...this.#options,
      handlers: { ...handlers, onManagers: (addrs) => this.#setManagers(addrs) },
      earlierAssignments: this.#assigned,
      acceptTimeoutMs: this.#acceptTimeoutMs,
      onAccepted: () => {
        this.#acceptTimeoutMs = MIN_ACCEPT_TIMEOUT_MS;
      },
      onEstablished: () => {
        this.failures.established(stream.term);
        this.#onEstablished(addr, descriptionVersion);
      },
      onAssigned: () => this.scheduleReports(),
    });
    this.#stream = stream;
    this.#acceptTimeoutMs = Math.min(MAX_ACCEPT_TIMEOUT_MS, this.#acceptTimeoutMs * 2);
    const end = await stream.run({
      protocol: PROTOCOL,
      description,
      dataPathAddr,
      engineInstance: instance,
      tasks,
      // assignments that are still being applied may remove values
      heldData: (this.#isApplying ? undefined : handlers.heldData?.()) ?? [],
    });
    this.#stream = undefined;
    this.#isApplying = true;
    const assigned = stream.assigned.then(() => {
      if (this.#assigned === assigned) this.#isApplying = false;
    });
    this.#assigned = assigned;
    if (stream.established) this.failures.ended(end.error === undefined ? undefined : messageOf(end.error));
    return { ...end, established: stream.established };
  }

  #onEstablished(addr: string, descriptionVersion: number): void {
    const { logger, reporter, handlers } = this.#options;
    logger.info({ addr }, "session with the leader established");
    reporter.resend();
    handlers.onOpened();
    this.scheduleReports();
    if (this.#descriptionVersion !== descriptionVersion) void this.sendDescription();
  }

  #setManagers(addrs: string[]): void {
    this.#managers = addrs;
    this.#options.handlers.onManagers(addrs);
  }
}
