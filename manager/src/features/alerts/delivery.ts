import { backoff, type Millis, messageOf, sleep } from "@creel/shared";
import type { AlertReceiver } from "@creel/shared/gen/cluster/v1/alerts.ts";
import { write } from "@creel/shared/kind";
import { ALERT_MESSAGES, ALERT_RECEIVERS } from "@creel/shared/kinds/alerts";
import type { ControllerContext } from "../../orchestration/controllers/controller.ts";
import { alertMessage, webhookRequest } from "./formats.ts";
import type { CallWebhook, WebhookFailure } from "./webhook.ts";

const HEARTBEAT_MS = 60_000;
const MIN_RETRY_MS = 1_000;
const MAX_RETRY_MS = 120_000;
/** Between two messages to one receiver: Slack takes one a second. */
const PACE_MS = 1_000;
/** A receiver that is being deployed may answer 404 for some seconds. With the delays between them, these take 15 s. */
const MAX_REFUSALS = 5;

/** How long to wait after so many failures in a row, of which this is the last. */
export function retryDelay(failures: number, { retryAfterMs = 0 }: WebhookFailure): Millis {
  return Math.max(backoff(MIN_RETRY_MS, MAX_RETRY_MS, failures), retryAfterMs);
}

/** Whether a message is given up, so that it does not hold up later ones. */
export function isGivenUp(failures: number, { isPermanent = false, isPartial }: WebhookFailure): boolean {
  return isPartial || (isPermanent && failures >= MAX_REFUSALS);
}

/** Sends each receiver its messages in their order, or its heartbeats. A receiver that hangs delays no other. */
export class Delivery {
  readonly #callWebhook: CallWebhook;
  /** The receivers that are being served. */
  readonly #busy = new Set<string>();

  constructor(callWebhook: CallWebhook) {
    this.#callWebhook = callWebhook;
  }

  /** Starts to serve the receivers that have something to get, and returns at once. */
  start(context: ControllerContext): void {
    for (const receiver of context.view().of(ALERT_RECEIVERS).list()) {
      const key = keyOf(receiver);
      if (this.#busy.has(key)) continue;
      this.#busy.add(key);
      void this.#serve(receiver, context);
    }
  }

  async #serve(first: AlertReceiver, context: ControllerContext): Promise<void> {
    const { clock, signal, logger } = context;
    const current = () => {
      const receiver = context.view().of(ALERT_RECEIVERS).get(first.id);
      return receiver && keyOf(receiver) === keyOf(first) ? receiver : undefined;
    };
    let [delivered, refused, error, failures] = [first.delivered, first.refused ?? 0, first.error, 0];
    for (let receiver = current(); receiver && !signal.aborted; receiver = current()) {
      const isHeartbeat = receiver.format === "heartbeat";
      const queued = context.view().of(ALERT_MESSAGES).list();
      const next = queued.filter(({ number }) => number > delivered).sort((a, b) => a.number - b.number)[0];
      let failure: WebhookFailure | undefined;
      if (isHeartbeat || next) {
        const message = next && alertMessage(context.view(), next, next.number - delivered - 1 + refused);
        const request = message ? webhookRequest(receiver, message) : { url: receiver.url, headers: {} };
        failure = await this.#callWebhook(request, signal);
        error = failure?.message ?? "";
      } else if (receiver.delivered === delivered) break;
      if (signal.aborted) break;
      failures = failure ? failures + 1 : 0;
      if (failure && error !== receiver.error)
        logger.warn({ receiver: receiver.id, error }, "cannot deliver an alert");
      let pause = failure ? retryDelay(failures, failure) : PACE_MS;
      if (isHeartbeat) pause = Math.max(HEARTBEAT_MS, failure?.retryAfterMs ?? 0);
      else if (next && (!failure || isGivenUp(failures, failure))) {
        refused = failure ? refused + next.number - delivered : 0;
        [delivered, failures, pause] = [next.number, 0, PACE_MS];
      }
      // If this fails, `delivered` still keeps this leader from sending the message twice.
      if (error !== receiver.error || delivered !== receiver.delivered) {
        const changed = { ...receiver, delivered, error, refused: refused || undefined };
        await context
          .propose([write([ALERT_RECEIVERS.put(changed, receiver.meta.version)])])
          .catch((cause) => logger.debug({ error: messageOf(cause) }, "cannot record a delivery"));
      }
      await sleep(clock, pause, signal);
    }
    this.#busy.delete(keyOf(first));
  }
}

/** Tells a receiver from a later one of the same name. */
function keyOf({ id, meta }: AlertReceiver): string {
  return `${id} ${meta?.createdAt}`;
}
