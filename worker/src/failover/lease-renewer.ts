import { type Clock, elapsed, isCreelError, type Logger, messageOf, sleep } from "@creel/shared";
import type { LeasedTask } from "@creel/shared/gen/cluster/v1/failover.ts";
import type { LeaseTerm, SetLeaseRequest } from "@creel/shared/gen/engine/v1/engine.ts";
import { leaseTermMs } from "@creel/shared/leases";
import { type LeasePorts, MAX_ROUNDS, RENEW_MS, termUntil } from "./renewal.ts";

/** The renewer takes over once this little of a term is left: after creeld has missed two renewals. */
const TAKEOVER_MS = leaseTermMs(false) - 2 * RENEW_MS;

/** creeld's last lease request for a running container, with what it takes to renew it. */
export interface LeasedContainer extends SetLeaseRequest {
  task: LeasedTask;
  shimDir: string;
  stopSignal: number;
  /** The host paths of the leased data. */
  paths: string[];
}

export interface LeasedContainers {
  /** Whether the container runs, and its data is writable. Hangs if the disk does. */
  canWrite(container: LeasedContainer): Promise<boolean>;
  /** Throws `conflict` if a creeld has set a lease after the container's `sentAt`. */
  setLease(container: LeasedContainer, term: LeaseTerm | undefined): Promise<void>;
}

export interface LeaseRenewerOptions {
  containers: LeasedContainers;
  renew: LeasePorts["renew"];
  clock: Clock;
  logger: Logger;
  /** Called when no container is left. */
  onIdle(): void;
}

interface Entry {
  container: LeasedContainer;
  /** On this process's monotonic clock. */
  receivedAt: number;
  killAt: number;
  activeRounds: number;
  check?: Promise<boolean>;
}

/**
 * Renews failover leases while creeld does not, so that a failure of creeld or the engine causes no failover. It asks only for
 * containers that run and can write to their data. The leader grants only while they get traffic.
 */
export class LeaseRenewer {
  readonly #options: LeaseRenewerOptions;
  /** By container id. */
  readonly #entries = new Map<string, Entry>();
  #isRunning = false;

  constructor(options: LeaseRenewerOptions) {
    this.#options = options;
  }

  update(container: LeasedContainer): void {
    const [{ id, term }, receivedAt] = [container, elapsed(this.#options.clock)];
    if (term) this.#entries.set(id, { container, receivedAt, killAt: term.killAt, activeRounds: 0 });
    else this.#entries.delete(id);
    if (!this.#isRunning) void this.#run();
  }

  async #run(): Promise<void> {
    const { clock, onIdle } = this.#options;
    this.#isRunning = true;
    while (this.#entries.size > 0) {
      await sleep(clock, RENEW_MS);
      for (const entry of this.#entries.values()) {
        const leftMs = entry.killAt - this.#leaseTime(entry);
        if (leftMs <= 0) this.#forget(entry);
        else if (leftMs <= TAKEOVER_MS && entry.activeRounds < MAX_ROUNDS) void this.#round(entry);
      }
    }
    this.#isRunning = false;
    onIdle();
  }

  /**
   * Estimates the clock by which the shim enforces the lease, without asking the engine, which may hang. creeld read `sentAt` before
   * this process received it, so the estimate is never ahead of that clock. A term that is counted from it therefore ends in the
   * shim before it does on the leader.
   */
  #leaseTime({ container, receivedAt }: Entry): number {
    return container.sentAt + Math.floor(elapsed(this.#options.clock) - receivedAt);
  }

  async #round(entry: Entry): Promise<void> {
    const { containers, logger } = this.#options;
    entry.activeRounds++;
    try {
      // One check at a time, so that a hung disk blocks only one of Node's I/O threads.
      entry.check ??= containers.canWrite(entry.container).finally(() => delete entry.check);
      if (await entry.check) await this.#renew(entry);
    } catch (error) {
      logger.debug(
        { container: entry.container.id, error: messageOf(error) },
        "cannot renew a failover lease",
      );
      if (isCreelError(error, "conflict")) this.#forget(entry);
    } finally {
      entry.activeRounds--;
    }
  }

  async #renew(entry: Entry): Promise<void> {
    const { containers, renew, logger } = this.#options;
    const { container } = entry;
    const killAt = this.#leaseTime(entry) + leaseTermMs(false);
    const { versions, removed } = await renew({ extend: false, reports: [], task: container.task });
    if (this.#entries.get(container.id) !== entry) return;
    const needed = container.task.leaseIds.filter((id) => !removed.includes(id));
    if (needed.length === 0) {
      await containers.setLease(container, undefined);
      this.#forget(entry);
    } else if (needed.every((id) => id in versions) && killAt > entry.killAt) {
      await containers.setLease(container, termUntil(killAt));
      if (entry.killAt === container.term?.killAt)
        logger.warn({ container: container.id }, "renewing a failover lease in place of creeld");
      entry.killAt = Math.max(entry.killAt, killAt);
    }
  }

  #forget(entry: Entry): void {
    if (this.#entries.get(entry.container.id) === entry) this.#entries.delete(entry.container.id);
  }
}
