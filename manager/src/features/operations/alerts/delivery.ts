import { backoff, type Millis, messageOf, sleep } from "@creel/shared";
import type { AlertReceiver } from "@creel/shared/gen/cluster/v1/alerts.ts";
import { write } from "@creel/shared/kind";
import { ALERT_MESSAGES, ALERT_RECEIVERS } from "@creel/shared/kinds/alerts";
import type { ControllerContext } from "../../../orchestration/controllers/controller.ts";
import { alertMessage, webhookRequest } from "./formats.ts";
import type { CallWebhook, WebhookFailure } from "./webhook.ts";

const HEARTBEAT_MS = 60_000;
const MIN_RETRY_MS = 1_000;
const MAX_RETRY_MS = 120_000;
/** Minimum time between messages to one receiver: Slack accepts one per second. */
const SEND_INTERVAL_MS = 1_000;
/** Even permanent failures are retried (for 15 s in total), because a receiver that is being deployed may briefly return 404. */
const MAX_REJECTIONS = 5;

/** Exponential backoff after consecutive failures, or the receiver's Retry-After if that is longer. */
export function retryDelay(failures: number, { retryAfterMs = 0 }: WebhookFailure): Millis {
  return Math.max(backoff(MIN_RETRY_MS, MAX_RETRY_MS, failures), retryAfterMs);
}

/** Whether to drop a failing message so that it does not block later ones. */
export function shouldGiveUp(failures: number, { isPermanent = false, isPartial }: WebhookFailure): boolean {
  return isPartial || (isPermanent && failures >= MAX_REJECTIONS);
}

/** Runs one send loop per receiver, for its messages (in order) or heartbeats, so that a hanging receiver delays no other. */
export function delivery(callWebhook: CallWebhook): (context: ControllerContext) => void {
  /** Keys of the receivers whose send loop is running. */
  const busy = new Set<string>();

  /** Exits when nothing is left to send. */
  async function sendLoop(first: AlertReceiver, context: ControllerContext): Promise<void> {
    busy.add(keyOf(first));
    const { clock, signal, logger } = context;
    const current = () => {
      const receiver = context.view().of(ALERT_RECEIVERS).get(first.id);
      return receiver && keyOf(receiver) === keyOf(first) ? receiver : undefined;
    };
    let [delivered, refused, error, failures] = [first.delivered, first.refused ?? 0, first.error, 0];
    for (let receiver = current(); receiver && !signal.aborted; receiver = current()) {
      const isHeartbeat = receiver.format === "heartbeat";
      const queued = context.view().list(ALERT_MESSAGES);
      const next = queued.filter(({ number }) => number > delivered).sort((a, b) => a.number - b.number)[0];
      let failure: WebhookFailure | undefined;
      if (isHeartbeat || next) {
        const message = next && alertMessage(context.view(), next, next.number - delivered - 1 + refused);
        const request = message ? webhookRequest(receiver, message) : { url: receiver.url, headers: {} };
        failure = await callWebhook(request, signal);
        error = failure?.message ?? "";
      } else if (receiver.delivered === delivered) break;
      if (signal.aborted) break;
      failures = failure ? failures + 1 : 0;
      if (failure && error !== receiver.error)
        logger.warn({ receiver: receiver.id, error }, "cannot deliver an alert");
      let pause = failure ? retryDelay(failures, failure) : SEND_INTERVAL_MS;
      if (isHeartbeat) pause = Math.max(HEARTBEAT_MS, failure?.retryAfterMs ?? 0);
      else if (next && (!failure || shouldGiveUp(failures, failure))) {
        refused = failure ? refused + next.number - delivered : 0;
        [delivered, failures, pause] = [next.number, 0, SEND_INTERVAL_MS];
      }
      // If this fails, `delivered` still keeps this leader from sending the message twice.
      if (error !== receiver.error || delivered !== receiver.delivered || receiver.isUntried) {
        const changed = {
          ...receiver,
          delivered,
          error,
          refused: refused || undefined,
          isUntried: undefined,
        };
        await context
          .propose([write([ALERT_RECEIVERS.put(changed, receiver.meta.version)])])
          .catch((cause) => logger.debug({ error: messageOf(cause) }, "cannot record a delivery"));
      }
      await sleep(clock, pause, signal);
    }
    busy.delete(keyOf(first));
  }

  return (context) => {
    for (const receiver of context.view().list(ALERT_RECEIVERS))
      if (!busy.has(keyOf(receiver))) void sendLoop(receiver, context);
  };
}

/** Distinguishes a receiver from one that is recreated under the same name. */
function keyOf({ id, meta }: AlertReceiver): string {
  return `${id} ${meta?.createdAt}`;
}
