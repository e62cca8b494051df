import { connectBus, describeError, ensureStream, type Message, shownServers, split } from "@creel/bus";
import type { BusOptions } from "@creel/bus/options";
import { Backoff, type Clock, elapsed, type Logger, type Random, sleep } from "@creel/shared";
import { headers, type JetStreamClient, type NatsConnection } from "nats";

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
/** Time allowed for flushing the queue when the daemon stops. */
const STOP_TIMEOUT_MS = 2_000;

export interface PublisherOptions {
  bus: BusOptions;
  /** Id of this node, for a header of each message. */
  node(): string;
  /** The message that reports how many events were dropped. */
  dropped(count: number): Message;
  clock: Clock;
  random: Random;
  logger: Logger;
}

/**
 * Sends messages to NATS in order, and retains them in a bounded queue until a server acknowledges them. After a broken
 * connection the last messages may be sent again, with the same id.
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
  #problem = "not connected yet";
  /** The last logged problem. */
  #logged = "";
  #done: Promise<void> = Promise.resolve();

  constructor(options: PublisherOptions) {
    this.#options = options;
  }

  start(): void {
    this.#done = this.#run();
  }

  /** Sends what is queued if that is possible quickly, and disconnects. */
  async stop(): Promise<void> {
    const { clock } = this.#options;
    const end = elapsed(clock) + STOP_TIMEOUT_MS;
    while (this.#connection && this.#queue.length > 0 && elapsed(clock) < end) await sleep(clock, 10);
    this.#stopping.abort();
    this.#wake();
    await this.#connection?.close();
    await this.#done;
  }

  get connection(): NatsConnection | undefined {
    return this.#connection;
  }

  /** Why messages are not published, or not kept; empty if all is well. */
  get problem(): string {
    return this.#problem;
  }

  /** Queues a message, or drops it if the queue is full. */
  add(message: Message): void {
    if (this.#queued + message.body.length > MAX_QUEUED) {
      this.#dropped++;
      return;
    }
    this.#reportDropped();
    this.#push(message);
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
    if (this.#dropped === 0) return;
    const count = this.#dropped;
    this.#dropped = 0;
    this.#options.logger.warn({ count }, "dropped events: NATS was away for too long");
    this.#push(this.#options.dropped(count));
  }

  async #run(): Promise<void> {
    const { bus, clock, random, logger } = this.#options;
    const { signal } = this.#stopping;
    const servers = shownServers(bus);
    const backoff = new Backoff(MIN_RETRY_MS, MAX_RETRY_MS, random);
    while (!signal.aborted) {
      try {
        const connection = await connectBus(bus, "creeld");
        try {
          const stream = await this.#prepareStream(connection);
          this.#connection = connection;
          logger.info({ servers, server: connection.getServer(), stream }, "connected to NATS");
          backoff.reset();
          this.#logged = "";
          await this.#send(connection, stream ? connection.jetstream() : undefined);
        } finally {
          this.#connection = undefined;
          await connection.close();
        }
      } catch (error) {
        if (signal.aborted) break;
        this.#report(describeError(error), "cannot publish to NATS; retrying. Messages wait, up to a limit");
      }
      await sleep(clock, backoff.next(), signal);
    }
    for (const resolve of this.#capacityWaiters.splice(0)) resolve();
  }

  /** Logs a problem once. */
  #report(problem: string, text: string): void {
    this.#problem = problem;
    if (this.#logged === problem) return;
    this.#logged = problem;
    this.#options.logger.warn({ servers: shownServers(this.#options.bus), error: problem }, text);
  }

  async #prepareStream(connection: NatsConnection): Promise<boolean> {
    this.#problem = "";
    void this.#watchErrors(connection);
    try {
      return await ensureStream(connection, this.#options.bus);
    } catch (error) {
      const problem = `JetStream keeps no history: ${describeError(error)}`;
      this.#report(problem, "cannot create the JetStream stream; publishing without history");
      return false;
    }
  }

  /** The server reports some errors without a reference to a message, such as missing permissions. */
  async #watchErrors(connection: NatsConnection): Promise<void> {
    for await (const { type, data, permissionContext } of connection.status()) {
      if (type !== "error") continue;
      const { operation, subject } = permissionContext ?? {};
      const problem = subject ? `the user may not ${operation} to ${subject}` : `the server reports ${data}`;
      this.#report(problem, "NATS does not take all messages");
    }
  }

  async #send(connection: NatsConnection, stream: JetStreamClient | undefined): Promise<void> {
    const unlessClosed = raceWithClose(connection);
    while (!this.#stopping.signal.aborted) {
      if (this.#queue.length === 0) {
        this.#reportDropped();
        const woken = new Promise<void>((resolve) => {
          this.#wake = resolve;
          if (this.#queue.length > 0 || this.#stopping.signal.aborted) resolve();
        });
        await unlessClosed(woken);
        continue;
      }
      const window = this.#window();
      await unlessClosed(this.#sendAll(connection, stream, window));
      this.#remove(window);
    }
  }

  #window(): Message[] {
    let size = 0;
    let count = 0;
    for (const { body } of this.#queue) {
      size += body.length;
      if (count > 0 && size > WINDOW_SIZE) break;
      if (++count === WINDOW_MESSAGES) break;
    }
    return this.#queue.slice(0, count);
  }

  #remove(window: Message[]): void {
    this.#queue.splice(0, window.length);
    for (const { body, onSent } of window) {
      this.#queued -= body.length;
      onSent?.();
    }
    if (this.hasCapacity) for (const resolve of this.#capacityWaiters.splice(0)) resolve();
  }

  /** Resolves when the server has received the messages and, with a stream, stored them. */
  async #sendAll(
    connection: NatsConnection,
    stream: JetStreamClient | undefined,
    window: Message[],
  ): Promise<void> {
    const max = connection.info?.max_payload ?? 1 << 20;
    const confirmations: Promise<unknown>[] = [];
    let lost = 0;
    for (const message of window) {
      const fitting = split(message, max);
      lost += fitting.lost;
      for (const { subject, id, body } of fitting.parts) {
        const header = headers();
        header.set("Nats-Msg-Id", id);
        header.set("Creel-Node", this.#options.node());
        if (!stream) connection.publish(subject, body, { headers: header });
        else
          confirmations.push(
            stream
              .publish(subject, body, { headers: header, timeout: CONFIRM_TIMEOUT_MS })
              .catch((error) => this.#handleRejection(error)),
          );
      }
    }
    if (lost > 0)
      this.#report(
        `the server's maximum message size of ${max} bytes is too small for some messages`,
        "dropped messages: increase max_payload on the NATS server",
      );
    confirmations.push(connection.flush());
    await Promise.all(confirmations);
  }

  /** Rethrows only retryable errors. A rejection due to stream limits or permissions would recur. */
  #handleRejection(error: unknown): void {
    const { api_error: fromStream, code } = error as { api_error?: unknown; code?: string };
    if (fromStream !== undefined)
      this.#report(`JetStream does not keep messages: ${describeError(error)}`, "messages have no history");
    else if (code !== "PERMISSIONS_VIOLATION") throw error;
  }
}

/**
 * Returns a function that awaits one promise at a time, and rejects once the connection has closed. `Promise.race` would retain memory
 * for each call until then.
 */
function raceWithClose(connection: NatsConnection): (work: Promise<void>) => Promise<void> {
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
