import { type Clock, CreelError, elapsed, type Timer } from "@creel/shared";
import type { LogIndex } from "./types.ts";

interface Waiter {
  resolve: (index: LogIndex) => void;
  reject: (error: CreelError) => void;
}

interface Batch {
  waiters: Waiter[];
  startedAt: number;
  timer?: Timer;
  done: boolean;
}

export interface LinearizableReadsOptions {
  clock: Clock;
  /** Sends a ReadIndex request to the leader; it is repeated if there is no response. */
  sendReadIndex: (id: number) => void;
  nextId: () => number;
  whenApplied: (index: LogIndex, done: () => void) => void;
  leader: () => number;
  retryMs: number;
  timeoutMs: () => number;
}

/**
 * Linearizable reads by ReadIndex requests. Each request costs the leader a round of heartbeats, so reads that arrive while one
 * is in progress share the next one. Requests are repeated until the timeout: without a leader, or with a new one, there is no
 * response.
 */
export class LinearizableReads {
  readonly #options: LinearizableReadsOptions;
  readonly #requests = new Map<number, Batch>();
  #next: Waiter[] = [];
  #current: Batch | undefined;

  constructor(options: LinearizableReadsOptions) {
    this.#options = options;
  }

  read(): Promise<LogIndex> {
    return new Promise((resolve, reject) => {
      this.#next.push({ resolve, reject });
      if (!this.#current) this.#start();
    });
  }

  /** The leader has responded to a request. */
  onReadIndex(id: number, index: LogIndex): void {
    const batch = this.#requests.get(id);
    if (!batch) return;
    this.#removeRequests(batch);
    this.#expireLater(batch);
    this.#options.whenApplied(index, () => this.#settle(batch, index));
    this.#start();
  }

  /** A request has failed with an error that makes retries useless. */
  onFailure(id: number, error: CreelError): void {
    const batch = this.#requests.get(id);
    if (!batch) return;
    this.#removeRequests(batch);
    this.#settle(batch, error);
    this.#start();
  }

  rejectAll(error: CreelError): void {
    const batches = new Set([...this.#requests.values()]);
    this.#requests.clear();
    this.#current = undefined;
    for (const waiter of this.#next.splice(0)) waiter.reject(error);
    for (const batch of batches) this.#settle(batch, error);
  }

  #start(): void {
    if (this.#next.length === 0) return;
    const waiters = this.#next;
    this.#next = [];
    const batch: Batch = {
      waiters,
      startedAt: elapsed(this.#options.clock),
      done: false,
    };
    this.#current = batch;
    this.#request(batch);
  }

  #request(batch: Batch): void {
    if (batch.done || this.#current !== batch) return;
    if (this.#timeLeft(batch) === 0) {
      this.#removeRequests(batch);
      this.#settle(batch, this.#timeoutError());
      this.#start();
      return;
    }
    const id = this.#options.nextId();
    this.#requests.set(id, batch);
    batch.timer = this.#options.clock.after(this.#options.retryMs, () => this.#request(batch));
    this.#options.sendReadIndex(id);
  }

  /** The timeout grows during a read if members turn out to be slow. */
  #timeLeft({ startedAt }: Batch): number {
    return Math.max(0, startedAt + this.#options.timeoutMs() - elapsed(this.#options.clock));
  }

  #expireLater(batch: Batch): void {
    batch.timer = this.#options.clock.after(Math.ceil(this.#timeLeft(batch)), () => {
      if (this.#timeLeft(batch) > 0) this.#expireLater(batch);
      else this.#settle(batch, this.#timeoutError());
    });
  }

  #timeoutError(): CreelError {
    if (this.#options.leader() === 0) return new CreelError("no_leader");
    return new CreelError("timeout", { what: "the leader", ms: this.#options.timeoutMs() });
  }

  #removeRequests(batch: Batch): void {
    batch.timer?.cancel();
    for (const [id, owner] of this.#requests) if (owner === batch) this.#requests.delete(id);
    if (this.#current === batch) this.#current = undefined;
  }

  #settle(batch: Batch, result: LogIndex | CreelError): void {
    if (batch.done) return;
    batch.done = true;
    batch.timer?.cancel();
    for (const waiter of batch.waiters) {
      if (typeof result === "number") waiter.resolve(result);
      else waiter.reject(result);
    }
  }
}
