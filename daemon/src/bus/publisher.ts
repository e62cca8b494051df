import {
  connectBus,
  describeError,
  ensureStream,
  type History,
  isDenied,
  isRejected,
  type Message,
  shownServers,
  split,
  stores,
} from "@creel/bus";
import type { BusOptions } from "@creel/bus/options";
import { Backoff, type Clock, elapsed, type Logger, type Millis, type Random, sleep } from "@creel/shared";
import { headers, type NatsConnection } from "nats";

/** Maximum total length of queued messages, in characters. */
const MAX_QUEUED = 32 << 20;
/** Above this queue size logs stay on disk, which reserves the rest for events. */
const MAX_QUEUED_LOGS = MAX_QUEUED / 2;
/** Limits on messages in flight, sent but not yet acknowledged. */
const WINDOW_MESSAGES = 256;
const WINDOW_SIZE = 4 << 20;
const CONFIRM_TIMEOUT_MS = 10_000;
const MIN_RETRY_MS = 250;
const MAX_RETRY_MS = 10_000;
/** How often to try again to configure the stream, and at most how often to report dropped messages. */
const RECHECK_MS = 10_000;
/** A rejected message is a problem for this long. */
const REJECTION_SHOWN_MS = 60_000;
/** Time allowed for flushing the queue when the daemon stops. */
const STOP_TIMEOUT_MS = 2_000;

export interface PublisherOptions {
  bus: BusOptions;
  /** Id of this node, for a header of each message. */
  node(): string;
  /** The message that reports how many messages were dropped. */
  dropped(count: number): Message;
  clock: Clock;
  random: Random;
  logger: Logger;
}

/**
 * Sends messages to NATS in order, and retains them in a bounded queue until a server acknowledges them.
 *
 * | Result of a publish | The message is |
 * |---|---|
 * | the stream that stores its subject acknowledges it | sent |
 * | no stream stores its subject, and the server has received it | sent |
 * | no permission, or too large | counted as dropped |
 * | anything else: no answer, no leader, a full store | sent again on a new connection, with the same id |
 */
export class Publisher {
  readonly #options: PublisherOptions;
  readonly #stopping = new AbortController();
  #queue: Message[] = [];
  #queued = 0;
  #dropped = 0;
  #wake = () => {};
  #capacityWaiters: (() => void)[] = [];
  #connection: NatsConnection | undefined;
  #history: History = { subjects: [], problem: "" };
  /** Why messages are waiting. */
  #failure = "not connected yet";
  /** The last message that was dropped because the server would not take it. */
  #rejection: { problem: string; at: Millis } | undefined;
  #droppedReportedAt = Number.NEGATIVE_INFINITY;
  /** The last logged problem. */
  #logged = "";
  #done: Promise<void> = Promise.resolve();

  constructor(options: PublisherOptions) {
    this.#options = options;
  }

  start(): void {
    this.#done = this.#run();
  }

  /** Sends what is queued if that is possible quickly, and disconnects. Returns the messages that are left. */
  async stop(): Promise<Message[]> {
    const { clock } = this.#options;
    const end = elapsed(clock) + STOP_TIMEOUT_MS;
    while (this.#connection && this.#queue.length > 0 && elapsed(clock) < end) await sleep(clock, 10);
    this.#stopping.abort();
    this.#wake();
    await this.#done;
    this.#queueDropped();
    return this.#queue;
  }

  get connection(): NatsConnection | undefined {
    return this.#connection;
  }

  /** Why messages are not published, or not kept; empty if all is well. */
  get problem(): string {
    const { problem = "", at = 0 } = this.#rejection ?? {};
    const isRecent = elapsed(this.#options.clock) - at < REJECTION_SHOWN_MS;
    return this.#failure || this.#history.problem || (isRecent ? problem : "");
  }

  /** Queues a message, or drops it if the queue is full. */
  add(message: Message): void {
    if (this.#queued + message.body.length > MAX_QUEUED) {
      if (this.#dropped++ === 0)
        this.#log("the queue is full", "dropping events: NATS has been away for too long");
      return;
    }
    this.#reportDropped();
    this.#push(message);
  }

  /** Queues what an earlier publisher has left. */
  restore(messages: Message[]): void {
    for (const message of messages) this.#push(message);
  }

  /** Whether the queue has capacity for logs. */
  get hasCapacity(): boolean {
    return this.#queued < MAX_QUEUED_LOGS;
  }

  /** Resolves when the queue has capacity for logs, or when the publisher stops. */
  async waitForCapacity(): Promise<void> {
    while (!this.hasCapacity && !this.#stopping.signal.aborted)
      await new Promise<void>((resolve) => this.#capacityWaiters.push(resolve));
  }

  #push(message: Message): void {
    this.#queue.push(message);
    this.#queued += message.body.length;
    this.#wake();
  }

  #reportDropped(): void {
    if (this.#dropped > 0 && elapsed(this.#options.clock) - this.#droppedReportedAt >= RECHECK_MS)
      this.#queueDropped();
  }

  #queueDropped(): void {
    if (this.#dropped === 0) return;
    const count = this.#dropped;
    this.#dropped = 0;
    this.#droppedReportedAt = elapsed(this.#options.clock);
    this.#push(this.#options.dropped(count));
  }

  async #run(): Promise<void> {
    const { bus, clock, random } = this.#options;
    const { signal } = this.#stopping;
    const backoff = new Backoff(MIN_RETRY_MS, MAX_RETRY_MS, random);
    while (!signal.aborted) {
      try {
        const connection = await connectBus(bus, "creeld");
        const close = (): void => void connection.close();
        signal.addEventListener("abort", close);
        try {
          if (signal.aborted) break;
          void this.#watchErrors(connection);
          await this.#prepareStream(connection);
          this.#connection = connection;
          await this.#send(connection, () => backoff.reset());
        } finally {
          signal.removeEventListener("abort", close);
          this.#connection = undefined;
          await connection.close();
        }
      } catch (error) {
        if (signal.aborted) break;
        this.#failure = describeError(error);
        this.#log(this.#failure, "cannot publish to NATS; retrying. Messages wait, up to a limit");
      }
      await sleep(clock, backoff.next(), signal);
    }
    for (const resolve of this.#capacityWaiters.splice(0)) resolve();
  }

  /** Logs a problem once. */
  #log(problem: string, text: string): void {
    if (problem === "" || this.#logged === problem) return;
    this.#logged = problem;
    this.#options.logger.warn({ servers: shownServers(this.#options.bus), error: problem }, text);
  }

  #reject(problem: string, count: number): void {
    this.#dropped += count;
    this.#rejection = { problem, at: elapsed(this.#options.clock) };
    this.#log(problem, "NATS does not take all messages");
  }

  async #prepareStream(connection: NatsConnection): Promise<void> {
    const history = await ensureStream(connection, this.#options.bus);
    // a server turns JetStream off when its disk is full
    if (this.#history.subjects.length > 0 && history.subjects.length === 0) {
      const problem = history.problem || "JetStream is no longer available";
      throw new Error(`${problem}. To publish without history, set the option max-age to 0`);
    }
    this.#history = history;
    this.#log(history.problem, "cannot configure the JetStream stream");
  }

  /** The server reports a missing permission without a reference to the message. */
  async #watchErrors(connection: NatsConnection): Promise<void> {
    for await (const { type, data, permissionContext } of connection.status()) {
      const { operation, subject } = permissionContext ?? {};
      if (type !== "error" || subject?.startsWith("$JS.")) continue;
      const problem = subject ? `the user may not ${operation} to ${subject}` : `the server reports ${data}`;
      this.#reject(problem, operation === "publish" ? 1 : 0);
    }
  }

  /** Sends messages until the publisher stops, or throws. */
  async #send(connection: NatsConnection, onProgress: () => void): Promise<void> {
    const { bus, clock, logger } = this.#options;
    const unlessClosed = raceWithClose(connection);
    let checkedAt = elapsed(clock);
    while (!this.#stopping.signal.aborted) {
      this.#reportDropped();
      // subscribers see each attempt, so only one message tests whether the stream works again
      const window = this.#window(this.#failure === "" ? WINDOW_MESSAGES : 1);
      if (window.length > 0) await this.#sendAll(connection, window, unlessClosed);
      if (this.#failure !== "") {
        logger.info({ servers: shownServers(bus), server: connection.getServer() }, "connected to NATS");
        this.#failure = "";
        this.#logged = "";
        onProgress();
      }
      if (this.#history.problem !== "" && elapsed(clock) - checkedAt >= RECHECK_MS) {
        await this.#prepareStream(connection);
        checkedAt = elapsed(clock);
      }
      if (this.#queue.length > 0 || this.#stopping.signal.aborted) continue;
      const timer = clock.after(RECHECK_MS, () => this.#wake());
      try {
        await unlessClosed(new Promise((resolve) => (this.#wake = resolve)));
      } finally {
        timer.cancel();
      }
    }
  }

  #window(limit: number): Message[] {
    let size = 0;
    let count = 0;
    for (const { body } of this.#queue) {
      size += body.length;
      if (count > 0 && size > WINDOW_SIZE) break;
      if (++count === limit) break;
    }
    return this.#queue.slice(0, count);
  }

  /** Sends the messages at the head of the queue, and removes those before the first one that fails. */
  async #sendAll(connection: NatsConnection, window: Message[], unlessClosed: UnlessClosed): Promise<void> {
    const results = window.map((message) => this.#publish(connection, message));
    const flushed = connection.flush();
    // only the first failure is awaited below
    for (const each of [...results, flushed]) each.catch(() => {});
    let count = 0;
    try {
      await unlessClosed(flushed);
      for (; count < window.length; count++) await unlessClosed(results[count]!);
    } finally {
      for (const { body, onSent } of this.#queue.splice(0, count)) {
        this.#queued -= body.length;
        onSent?.();
      }
      if (this.hasCapacity) for (const resolve of this.#capacityWaiters.splice(0)) resolve();
    }
  }

  /** Resolves when the stream, if one stores the subject, has acknowledged or rejected the message. */
  async #publish(connection: NatsConnection, message: Message): Promise<void> {
    const max = connection.info?.max_payload ?? 1 << 20;
    const { parts, lost } = split(message, max);
    if (lost > 0)
      this.#reject(`the server's max_payload of ${max} bytes is too small for some messages`, lost);
    const stream = stores(this.#history, message.subject) ? connection.jetstream() : undefined;
    const publishPart = async ({ subject, id, body }: Message): Promise<void> => {
      const header = headers();
      header.set("Nats-Msg-Id", id);
      header.set("Creel-Node", this.#options.node());
      if (!stream) return connection.publish(subject, body, { headers: header });
      try {
        await stream.publish(subject, body, { headers: header, timeout: CONFIRM_TIMEOUT_MS });
      } catch (error) {
        if (!isRejected(error)) throw error;
        // `#watchErrors` counts those that the user may not publish
        if (!isDenied(error)) this.#reject(`JetStream rejects messages: ${describeError(error)}`, 1);
      }
    };
    await Promise.all(parts.map(publishPart));
  }
}

type UnlessClosed = (work: Promise<void>) => Promise<void>;

/**
 * Returns a function that awaits one promise at a time, and rejects once the connection has closed. `Promise.race` would retain memory
 * for each call until then.
 */
function raceWithClose(connection: NatsConnection): UnlessClosed {
  let closeError: Error | undefined;
  let rejectCurrent: ((error: Error) => void) | undefined;
  void connection.closed().then((error) => {
    closeError = error ?? new Error("the connection was closed");
    rejectCurrent?.(closeError);
  });
  return (work) =>
    new Promise((resolve, reject) => {
      rejectCurrent = reject;
      work.then(resolve, reject);
      if (closeError) reject(closeError);
    });
}
