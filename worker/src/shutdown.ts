import { type Clock, elapsed, type Logger, messageOf, sleep } from "@creel/shared";
import {
  type DispatcherServer,
  DispatcherService,
  type ShutdownNotice,
  type ShutdownReply,
} from "@creel/shared/gen/cluster/v1/dispatcher.ts";
import { NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import { type StandbysServer, StandbysService } from "@creel/shared/gen/cluster/v1/standby.ts";
import { callLeader, type NodeConnector } from "@creel/shared/tls";

/** The longest time by which slow replacements delay a shutdown. */
const HANDOVER_TIMEOUT_MS = 60_000;
/** Time allowed for stopping the writers of volumes with a standby copy, and for the final sync. */
const LAST_COPY_TIMEOUT_MS = 60_000;
const CALL_TIMEOUT_MS = 5_000;
const POLL_MS = 250;
/** Time for a change to reach the other nodes, and for requests in flight to finish. */
const SETTLE_MS = 1_500;

export interface ShutdownOptions {
  peers: NodeConnector;
  managers: readonly string[];
  clock: Clock;
  logger: Pick<Logger, "warn">;
}

/** Announces the machine's shutdown to the leader. Never rejects: without a leader, the shutdown counts as a crash. */
export class Shutdown {
  readonly #options: ShutdownOptions;
  #isAcknowledged = true;
  #leader = "";

  constructor(options: ShutdownOptions) {
    this.#options = options;
  }

  /** Resolves when the node's replicas run elsewhere. Its other tasks keep serving, and its next session withdraws the announcement. */
  async announce(): Promise<void> {
    const { clock } = this.#options;
    const end = elapsed(clock) + HANDOVER_TIMEOUT_MS;
    while ((await this.#send("handover"))?.remainingTasks && elapsed(clock) < end)
      await sleep(clock, POLL_MS);
    if (this.#isAcknowledged) await sleep(clock, SETTLE_MS);
  }

  /** Resolves when the containers can be stopped. `endSession` is called once their replacements run. */
  async handOver(endSession?: () => Promise<void>): Promise<void> {
    const { clock } = this.#options;
    await this.announce();
    if (!this.#isAcknowledged) return;
    // without a session, no task could be stopped
    if (endSession) await this.#syncStandbys();
    await endSession?.();
    if (await this.#send("stopping")) await sleep(clock, SETTLE_MS);
  }

  /** Notifies the leader that all containers have stopped. */
  async stopped(): Promise<void> {
    await this.#send("stopped");
  }

  async #syncStandbys(): Promise<void> {
    const { peers, logger } = this.#options;
    try {
      using peer = peers.open<StandbysServer>(
        StandbysService,
        this.#leader,
        { role: NodeRole.NODE_ROLE_MANAGER },
        LAST_COPY_TIMEOUT_MS,
      );
      await peer.calls.makeLastCopies({});
    } catch (error) {
      logger.warn({ error: messageOf(error) }, "cannot refresh standby copies before the shutdown");
    }
  }

  async #send(stage: ShutdownNotice["stage"]): Promise<ShutdownReply | undefined> {
    const { peers, managers, clock, logger } = this.#options;
    if (!this.#isAcknowledged) return undefined;
    try {
      const reply = await callLeader({ managers, clock, retryForMs: CALL_TIMEOUT_MS }, async (addr) => {
        using peer = peers.open<DispatcherServer>(
          DispatcherService,
          addr,
          { role: NodeRole.NODE_ROLE_MANAGER },
          CALL_TIMEOUT_MS,
        );
        this.#leader = addr;
        return await peer.calls.announceShutdown({ stage });
      });
      this.#isAcknowledged = !reply.isIgnored;
      return reply;
    } catch (error) {
      logger.warn({ error: messageOf(error) }, "cannot announce this node's shutdown");
      this.#isAcknowledged = false;
      return undefined;
    }
  }
}
