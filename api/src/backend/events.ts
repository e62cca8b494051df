import type { ClusterEvent } from "@creel/manager";
import { append, type Clock, type Logger, messageOf, sleep } from "@creel/shared";
import type { FilteredEvent } from "@creel/shared/filters";
import type { ClusterBackend, EngineBackend } from "./backend.ts";

/** One event in Docker's terms. */
export interface DockerEvent extends FilteredEvent {
  timeNanos: string;
  scope: "local" | "swarm";
}

/** How many past events are kept for `since`. */
const HISTORY_SIZE = 1024;
/** A reader with more unread events is disconnected. */
const MAX_BACKLOG = 4096;
const RETRY_MS = 500;

/** The type of task events, which Docker does not have. */
export const TASK = "task";

interface Reader {
  tasks: boolean;
  push(event: DockerEvent): void;
}

/** A ring buffer of the last events. */
class EventHistory {
  readonly #ring: DockerEvent[] = [];
  #next = 0;

  push(event: DockerEvent): void {
    this.#ring[this.#next] = event;
    this.#next = (this.#next + 1) % HISTORY_SIZE;
  }
  since(nanos: bigint): DockerEvent[] {
    const oldestFirst = [...this.#ring.slice(this.#next), ...this.#ring.slice(0, this.#next)];
    return oldestFirst.filter((event) => BigInt(event.timeNanos) >= nanos);
  }
}

/** A change of a cluster object as a Docker event. Computes its fields only when they are read. */
export class ClusterObjectEvent implements DockerEvent {
  readonly scope = "swarm";
  readonly type: string;
  readonly id: string;
  readonly #event: ClusterEvent;

  constructor(event: ClusterEvent) {
    this.type = event.type;
    this.id = event.id;
    this.#event = event;
  }
  get action(): string {
    return this.#event.action;
  }
  get timeNanos(): string {
    return `${Math.round(this.#event.timeNanos / 1e6)}000000`;
  }
  get attributes(): Record<string, string> {
    return this.#event.attributes;
  }
}

/** Merges the events of the engine and the cluster, keeps the last ones and sends them to readers. */
export class EventHub {
  readonly #engine: EngineBackend;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #history = new EventHistory();
  readonly #taskHistory = new EventHistory();
  readonly #readers = new Set<Reader>();
  readonly #abort = new AbortController();
  readonly #unsubscribe: () => void;
  #done: Promise<void>;

  constructor(engine: EngineBackend, cluster: ClusterBackend, clock: Clock, logger: Logger) {
    this.#engine = engine;
    this.#clock = clock;
    this.#logger = logger;
    this.#unsubscribe = cluster.onEvent((event) => this.#publish(new ClusterObjectEvent(event)));
    this.#done = this.#followEngine();
  }

  /** Publishes an event for which the engine has none, such as a prune. */
  publishLocal(type: string, action: string, id: string, attributes: Record<string, string>): void {
    this.#publish({ timeNanos: `${this.#clock.now()}000000`, scope: "local", type, action, id, attributes });
  }

  /**
   * Past events from `since` on ("0" for none), then new ones, until `until` ("0" for no end) or until `signal` aborts.
   * Task events, which Docker does not have, are included only with `tasks`.
   */
  async *read(
    since: string,
    until: string,
    tasks: boolean,
    signal: AbortSignal,
  ): AsyncGenerator<DockerEvent> {
    const queue: DockerEvent[] = [];
    let wake = () => {};
    let overrun = false;
    const reader: Reader = {
      tasks,
      push(event) {
        if (queue.length >= MAX_BACKLOG) overrun = true;
        else queue.push(event);
        wake();
      },
    };
    const end = BigInt(until);
    const stop = new AbortController();
    const onAbort = () => {
      stop.abort();
      wake();
    };
    signal.addEventListener("abort", onAbort);
    if (since !== "0") append(queue, this.#since(BigInt(since), tasks));
    this.#readers.add(reader);
    const timer = end === 0n ? undefined : this.#at(end, onAbort);
    try {
      for (;;) {
        for (let event = queue.shift(); event; event = queue.shift()) {
          if (end !== 0n && BigInt(event.timeNanos) > end) return;
          yield event;
        }
        if (overrun || stop.signal.aborted || signal.aborted) return;
        await new Promise<void>((resolve) => {
          wake = resolve;
          if (queue.length > 0 || stop.signal.aborted) resolve();
        });
      }
    } finally {
      timer?.cancel();
      this.#readers.delete(reader);
      signal.removeEventListener("abort", onAbort);
    }
  }

  /** Ends all readers and the subscription to the engine. */
  async close(): Promise<void> {
    this.#unsubscribe();
    this.#abort.abort();
    await this.#done;
  }

  #publish(event: DockerEvent): void {
    const isTask = event.type === TASK;
    (isTask ? this.#taskHistory : this.#history).push(event);
    for (const reader of this.#readers) if (!isTask || reader.tasks) reader.push(event);
  }

  #since(since: bigint, tasks: boolean): DockerEvent[] {
    const past = [...this.#history.since(since), ...(tasks ? this.#taskHistory.since(since) : [])];
    // Events of the engine and of the cluster may arrive out of order.
    return past.sort((a, b) => Number(BigInt(a.timeNanos) - BigInt(b.timeNanos)));
  }

  #at(end: bigint, fn: () => void) {
    const left = Number(end / 1_000_000n) - this.#clock.now();
    return this.#clock.after(Math.max(left, 0), fn);
  }

  async #followEngine(): Promise<void> {
    let instance = "";
    let last = 0;
    const { signal } = this.#abort;
    while (!signal.aborted) {
      try {
        const info = await this.#engine.engine.info({}, { signal, timeoutMs: 5000 });
        if (info.instanceId !== instance) last = 0;
        instance = info.instanceId;
        for await (const event of this.#engine.engine.events({ sinceSeq: Math.max(last, 1) }, { signal })) {
          if (event.seq <= last) continue;
          last = event.seq;
          const { timeNanos, type, action, id, attributes } = event;
          this.#publish({ timeNanos, scope: "local", type, action, id, attributes });
        }
      } catch (error) {
        if (!signal.aborted)
          this.#logger.debug({ error: messageOf(error) }, "cannot read events from the engine; retrying");
      }
      await sleep(this.#clock, RETRY_MS, signal);
    }
  }
}
