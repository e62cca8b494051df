import { messageOf, newId, sleep } from "@creel/shared";
import type { AlertMessage, AlertTest } from "@creel/shared/api/alerts";
import type { AlertProblem, AlertReceiver } from "@creel/shared/gen/cluster/v1/alerts.ts";
import { ALERT_RECEIVERS, toStoredProblem } from "@creel/shared/kinds/alerts";
import type { RaftStatus } from "node-raft-server";
import type { CoreContext } from "../../../cluster/context.ts";
import { toProblem } from "../../../diagnostics/causes/problem.ts";
import { noLeaderProblem, type RaftHealth } from "../../../diagnostics/status/nodes.ts";
import {
  othersHaveLeader,
  unresponsiveManagers,
  withUnresponsiveManagers,
} from "../../../diagnostics/status/unresponsive-managers.ts";
import type { Replica } from "../../../state/replica/replica.ts";
import { listenersOf } from "./alerts.ts";
import { isSilenced } from "./decide.ts";
import { retryDelay, shouldGiveUp } from "./delivery.ts";
import { alertMessage, webhookRequest } from "./formats.ts";
import type { CallWebhook } from "./webhook.ts";

/** Far longer than an election takes. */
const ALERT_DELAY_MS = 20_000;
/** About an hour, including backoff. */
const MAX_ATTEMPTS = 36;

export interface DirectAlertsOptions extends Pick<CoreContext, "peers" | "clock" | "random" | "logger"> {
  replica: Pick<Replica, "view">;
  raftHealth(): RaftHealth;
  callWebhook: CallWebhook;
}

/** Sends test messages and the "no leader" alert. Any manager sends these directly, bypassing the queue in the store. */
export class DirectAlerts {
  readonly #options: DirectAlertsOptions;
  readonly #stopped = new AbortController();
  /** Aborts when there is a leader again. */
  #leaderless: AbortController | undefined;

  constructor(options: DirectAlertsOptions) {
    this.#options = options;
  }

  test(receivers: AlertReceiver[]): Promise<AlertTest[]> {
    const message = this.#message([], []);
    const send = async (receiver: AlertReceiver) => {
      const failure = await this.#options.callWebhook(
        webhookRequest(receiver, message),
        this.#stopped.signal,
      );
      return { Name: receiver.id, ...(failure && { Error: failure.message }) };
    };
    return Promise.all(receivers.map(send));
  }

  raftChanged({ leader }: Pick<RaftStatus, "leader">): void {
    if (leader !== 0) {
      this.#leaderless?.abort();
      this.#leaderless = undefined;
    } else if (!this.#leaderless) {
      this.#leaderless = new AbortController();
      this.#alertNoLeader(this.#leaderless.signal).catch((error: unknown) =>
        this.#options.logger.error({ error: messageOf(error) }, "cannot tell that there is no leader"),
      );
    }
  }

  stop(): void {
    this.#stopped.abort();
    this.#leaderless?.abort();
  }

  async #alertNoLeader(leaderReturned: AbortSignal): Promise<void> {
    const { replica, raftHealth, peers, clock } = this.#options;
    for (;;) {
      await sleep(clock, ALERT_DELAY_MS, leaderReturned);
      if (leaderReturned.aborted) return;
      const [view, raft] = [replica.view(), raftHealth()];
      const receivers = listenersOf(view);
      if (receivers.length === 0 || isSilenced(view, noLeaderProblem(view, raft), clock.now())) continue;
      const [silent, isCutOff] = await Promise.all([
        unresponsiveManagers(view, raft.selfId, peers),
        othersHaveLeader(view, raft.selfId, peers),
      ]);
      if (isCutOff) continue;
      // to avoid duplicates, only the reachable manager with the lowest Raft id sends the alert
      const own = view.node(raft.selfId)?.manager?.raftId ?? 0;
      const lowerManagers = view.nodes().filter(({ manager }) => manager && manager.raftId < own);
      if (lowerManagers.some(({ id }) => !silent.includes(id)) || leaderReturned.aborted) continue;
      const problem = toStoredProblem(
        toProblem(withUnresponsiveManagers(noLeaderProblem(view, raft), view, silent)),
      );
      const begin = this.#message([problem], []);
      const end = new Promise((resolve) => leaderReturned.addEventListener("abort", resolve)).then(() =>
        this.#message([], [problem]),
      );
      const notify = async (receiver: AlertReceiver) =>
        (await this.#deliver(receiver, begin)) && (await this.#deliver(receiver, await end));
      await Promise.all(receivers.map(notify));
      return;
    }
  }

  async #deliver(receiver: AlertReceiver, message: AlertMessage): Promise<boolean> {
    const { replica, callWebhook, clock, logger } = this.#options;
    const { signal } = this.#stopped;
    const isStillConfigured = () => replica.view().of(ALERT_RECEIVERS).get(receiver.id)?.url === receiver.url;
    for (let attempt = 1; attempt <= MAX_ATTEMPTS && !signal.aborted && isStillConfigured(); attempt++) {
      const failure = await callWebhook(webhookRequest(receiver, message), signal);
      if (!failure) return true;
      logger.warn({ receiver: receiver.id, error: failure.message }, "cannot deliver an alert");
      if (shouldGiveUp(attempt, failure)) return failure.isPartial === true;
      await sleep(clock, retryDelay(attempt, failure), signal);
    }
    return false;
  }

  #message(begun: AlertProblem[], ended: AlertProblem[]): AlertMessage {
    const { replica, clock, random } = this.#options;
    return alertMessage(replica.view(), { id: newId(random), time: clock.now(), begun, ended });
  }
}
