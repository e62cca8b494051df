import { type Millis, messageOf, sleep } from "@creel/shared";
import type { AlertReceiver } from "@creel/shared/gen/cluster/v1/alerts.ts";
import { write } from "@creel/shared/kind";
import { ALERT_MESSAGES, ALERT_RECEIVERS } from "@creel/shared/kinds/alerts";
import type { ControllerContext } from "../controllers/controller.ts";
import { alertMessage, webhookRequest } from "./formats.ts";
import type { CallWebhook } from "./webhook.ts";

const HEARTBEAT_MS = 60_000;
const MIN_RETRY_MS = 1_000;
const MAX_RETRY_MS = 120_000;
/** Between two messages to one receiver: Slack takes one a second. */
const PACE_MS = 1_000;

/** How long to wait after so many failures in a row. */
export function retryDelay(failures: number): Millis {
  return Math.min(MIN_RETRY_MS * 2 ** (failures - 1), MAX_RETRY_MS);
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
    let [delivered, failures] = [first.delivered, 0];
    for (let receiver = current(); receiver && !signal.aborted; receiver = current()) {
      const isHeartbeat = receiver.format === "heartbeat";
      const queued = context.view().of(ALERT_MESSAGES).list();
      const next = queued.filter(({ number }) => number > delivered).sort((a, b) => a.number - b.number)[0];
      let error = "";
      if (isHeartbeat) error = await this.#callWebhook({ url: receiver.url, headers: {} }, signal);
      else if (next) {
        const message = alertMessage(context.view(), next, next.number - delivered - 1);
        error = await this.#callWebhook(webhookRequest(receiver, message), signal);
        if (error === "") delivered = next.number;
      } else if (receiver.delivered === delivered) break;
      if (signal.aborted) break;
      failures = error === "" ? 0 : failures + 1;
      if (error !== "" && error !== receiver.error)
        logger.warn({ receiver: receiver.id, error }, "cannot deliver an alert; retrying");
      // If this fails, `delivered` still keeps this leader from sending the message twice.
      if (error !== receiver.error || delivered !== receiver.delivered) {
        await context
          .propose([write([ALERT_RECEIVERS.put({ ...receiver, delivered, error }, receiver.meta!.version)])])
          .catch((cause) => logger.debug({ error: messageOf(cause) }, "cannot record a delivery"));
      }
      await sleep(clock, isHeartbeat ? HEARTBEAT_MS : failures > 0 ? retryDelay(failures) : PACE_MS, signal);
    }
    this.#busy.delete(keyOf(first));
  }
}

/** Tells a receiver from a later one of the same name. */
function keyOf({ id, meta }: AlertReceiver): string {
  return `${id} ${meta?.createdAt}`;
}
