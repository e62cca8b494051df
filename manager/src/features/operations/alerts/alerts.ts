import { append, type Millis, minOf, newId } from "@creel/shared";
import type { AlertReceiver } from "@creel/shared/gen/cluster/v1/alerts.ts";
import type { ObjectWrite } from "@creel/shared/gen/cluster/v1/control.ts";
import { write } from "@creel/shared/kind";
import {
  ALERT_MESSAGES,
  ALERT_RECEIVERS,
  ALERT_SILENCES,
  ALERTS,
  lastMessageNumber,
} from "@creel/shared/kinds/alerts";
import type { Health } from "../../../diagnostics/status/health.ts";
import type { Controller, ControllerContext } from "../../../orchestration/controllers/controller.ts";
import { type ChangeSet, hasChangesOf, type StoreView } from "../../../state/store/mod.ts";
import { Decider } from "./decide.ts";
import { delivery } from "./delivery.ts";
import type { CallWebhook } from "./webhook.ts";

/** Minimum time between health evaluations. */
const MIN_INTERVAL_MS = 1_000;
/** Maximum time between evaluations, with and without problems. Some problems begin by time alone, without a store change. */
const UNHEALTHY_INTERVAL_MS = 10_000;
const HEALTHY_INTERVAL_MS = 5 * 60_000;
/** A receiver that is further behind misses the oldest messages. */
const MAX_QUEUED = 100;

/**
 * Queues a message for the receivers when problems begin or end. Health is evaluated only if there is a non-heartbeat receiver.
 */
export class Alerts implements Controller {
  readonly #health: () => Health;
  readonly #decider = new Decider();
  readonly #startDelivery: (context: ControllerContext) => void;
  #hasListeners = false;
  #evaluatedAt = 0;

  constructor(health: () => Health, callWebhook: CallWebhook) {
    this.#health = health;
    this.#startDelivery = delivery(callWebhook);
  }

  concerns(changes: ChangeSet): boolean {
    return this.#hasListeners || hasChangesOf(changes, ALERT_RECEIVERS, ALERT_SILENCES);
  }

  async run(context: ControllerContext): Promise<Millis | undefined> {
    const [view, now] = [context.view(), context.clock.now()];
    this.#startDelivery(context);
    this.#hasListeners = listenersOf(view).length > 0;
    if (Math.abs(now - this.#evaluatedAt) < MIN_INTERVAL_MS) return this.#evaluatedAt + MIN_INTERVAL_MS;
    this.#evaluatedAt = now;
    const writes = cleanupWrites(view, now);
    const silences = view.list(ALERT_SILENCES);
    const times = silences.map(({ until }) => until).filter((until) => until > now);
    if (this.#hasListeners) {
      const { problems } = this.#health();
      const { begun, ended, dueAt, ...decision } = this.#decider.decide(view, problems, now);
      append(writes, decision.writes);
      if (begun.length + ended.length > 0) {
        const number = lastMessageNumber(view) + 1;
        const id = newId(context.random);
        writes.push(ALERT_MESSAGES.put({ id, meta: undefined, number, time: now, begun, ended }));
      }
      times.push(dueAt, now + (problems.length > 0 ? UNHEALTHY_INTERVAL_MS : HEALTHY_INTERVAL_MS));
    }
    if (writes.length > 0) await context.propose([write(writes)]);
    return times.length > 0 ? minOf(times) : undefined;
  }
}

/** The receivers of alerts, as opposed to heartbeats. */
export function listenersOf(view: StoreView): AlertReceiver[] {
  return view.list(ALERT_RECEIVERS).filter(({ format }) => format !== "heartbeat");
}

/** Removes expired silences, delivered or overflowing messages, and all alert records once there is no receiver to notify. */
function cleanupWrites(view: StoreView, now: Millis): ObjectWrite[] {
  const listeners = listenersOf(view);
  const done = Math.max(
    minOf(listeners.map(({ delivered }) => delivered)),
    lastMessageNumber(view) - MAX_QUEUED,
  );
  const silences = view.list(ALERT_SILENCES);
  const messages = view.list(ALERT_MESSAGES);
  const alerts = listeners.length === 0 ? view.list(ALERTS) : [];
  return [
    ...silences
      .filter(({ until }) => until <= now)
      .map(({ id, meta }) => ALERT_SILENCES.remove(id, meta.version)),
    ...messages.filter(({ number }) => number <= done).map(({ id }) => ALERT_MESSAGES.remove(id)),
    ...alerts.map(({ id }) => ALERTS.remove(id)),
  ];
}
