import { ClusterObjectEvent, toEvent } from "@creel/api";
import { subjects, token } from "@creel/bus";
import type { ClusterEvent } from "@creel/manager";
import { type Clock, dropOldest, type Timer } from "@creel/shared";
import type { NatsConnection, Subscription } from "nats";
import type { Names } from "./names.ts";
import type { Publisher } from "./publisher.ts";

const CHECK_INTERVAL_MS = 1_000;
/** Maximum age of the events that a new leader still publishes. Equals JetStream's deduplication window. */
const MAX_AGE_MS = 120_000;
const MAX_WAITING = 10_000;
const TYPES = ["node", "service", "network", "secret", "config", "task"];

export interface ClusterEventDependencies {
  publisher: Publisher;
  names: Names;
  /** Whether this node's manager leads; undefined if this node is not a manager. */
  isLeading(): boolean | undefined;
  clock: Clock;
}

/**
 * Publishes the cluster's events, which all managers see, from the leader. The other managers keep each event until they
 * receive the leader's message, so that a new leader can publish what the previous one did not.
 */
export class ClusterEvents {
  readonly #dependencies: ClusterEventDependencies;
  /** Events that the leader has to publish, by message id. */
  readonly #waiting = new Map<string, ClusterEvent>();
  /** Messages that arrived before this manager saw the event. */
  readonly #early = new Set<string>();
  #subscriptions: Subscription[] = [];
  #subscribed: NatsConnection | undefined;
  #timer: Timer | undefined;

  constructor(dependencies: ClusterEventDependencies) {
    this.#dependencies = dependencies;
    this.#check();
  }

  stop(): void {
    this.#timer?.cancel();
    this.#unsubscribe();
  }

  /** Receives an event of this node's manager. */
  add(event: ClusterEvent): void {
    const id = `${token(this.#dependencies.names().cluster)}-${event.sequence}`;
    if (this.#early.delete(id)) return;
    if (this.#dependencies.isLeading()) this.#publish(id, event);
    else {
      this.#waiting.set(id, event);
      dropOldest(this.#waiting, MAX_WAITING);
    }
  }

  /** Takes over from the previous leader, or listens to the current one. */
  #check(): void {
    const { clock, isLeading } = this.#dependencies;
    this.#timer = clock.after(CHECK_INTERVAL_MS, () => this.#check());
    const oldest = (clock.now() - MAX_AGE_MS) * 1_000_000;
    for (const [id, event] of this.#waiting) {
      const isOld = event.timeNanos < oldest;
      if (!isOld && !isLeading()) break;
      this.#waiting.delete(id);
      if (!isOld) this.#publish(id, event);
    }
    this.#listen();
  }

  #listen(): void {
    const { publisher, names, isLeading } = this.#dependencies;
    const connection = isLeading() === undefined ? undefined : publisher.connection;
    if (connection === this.#subscribed) return;
    this.#unsubscribe();
    this.#subscribed = connection;
    if (!connection) return;
    const callback = (_: unknown, message: { headers?: { get(name: string): string } }) => {
      const id = message.headers?.get("Nats-Msg-Id").replace(/\/\d+$/, "") ?? "";
      if (this.#waiting.delete(id)) return;
      this.#early.add(id);
      dropOldest(this.#early, MAX_WAITING);
    };
    const { cluster } = names();
    this.#subscriptions = TYPES.map((type) =>
      connection.subscribe(subjects.events(cluster, type), { callback }),
    );
  }

  #unsubscribe(): void {
    for (const subscription of this.#subscriptions.splice(0)) subscription.unsubscribe();
    this.#subscribed = undefined;
  }

  #publish(id: string, event: ClusterEvent): void {
    const { publisher, names } = this.#dependencies;
    publisher.add({
      subject: subjects.events(names().cluster, event.type, event.action),
      id,
      body: `${JSON.stringify(toEvent(new ClusterObjectEvent(event)))}\n`,
    });
  }
}
