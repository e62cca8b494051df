import {
  type Clock,
  invalid,
  isCreelError,
  type Logger,
  messageOf,
  minOf,
  Semaphore,
  sleep,
  withTimeout,
} from "@creel/shared";
import type { Assignments } from "@creel/shared/gen/cluster/v1/dispatcher.ts";
import type { Lease, LeaseReport } from "@creel/shared/gen/cluster/v1/failover.ts";
import type { Container } from "@creel/shared/gen/engine/v1/container.ts";
import type { LeaseTerm } from "@creel/shared/gen/engine/v1/engine.ts";
import { isUnderLease, leaseTermMs } from "@creel/shared/leases";
import { TASK_LABEL } from "@creel/shared/task-template";
import type { Engine } from "../dependencies.ts";
import type { LeasedContainer } from "./lease-renewer.ts";
import { type LeasePorts, MAX_ROUNDS, RENEW_MS, termUntil } from "./renewal.ts";

const RETRY_MS = 500;
/** A grant with less time left is about to expire, so no task starts on it. */
const RESERVE_MS = 15_000;
const EXTEND_TIMEOUT_MS = 8_000;
/** Attempts to clear removed leases: enough to span the extended term. */
const RELEASE_ROUNDS = leaseTermMs(true) / RENEW_MS;

export interface LeaseKeeperPorts extends LeasePorts {
  /** Sends a running container's lease to the lease renewer, which takes over if no later one follows. */
  delegate(container: LeasedContainer): void;
}

/** The leader's latest renewal of a lease. */
interface Grant {
  /** The version of the stored lease that was renewed. */
  version: number;
  /** When the lease expires, in milliseconds since the boot. */
  killAt: number;
}

/** The deadline of a revoked lease, which has always passed. */
const REVOKED = 0;

interface Options {
  ports: LeaseKeeperPorts;
  engine: Pick<Engine, "containersWithLabel" | "inspectContainer">;
  clock: Clock;
  logger: Logger;
  signal: AbortSignal;
}

/**
 * Renews this node's failover leases, and sets their deadlines on the containers that write the leased data. A container is
 * killed when its lease expires, so the leader can then fail the data over without risking two writers.
 *
 * Each round asks the leader for grants (`#renew`), and then passes the deadlines to the containers (`#apply`). The next request
 * reports whether that worked, which tells the leader that the lease is enforced. If creeld stops doing rounds, the lease renewer
 * continues in a process of its own. The README of the manager's failover feature has the whole protocol.
 */
export class LeaseKeeper {
  readonly #options: Options;
  readonly #semaphore = new Semaphore(1);
  /** Unknown before the first assignments. */
  #leases: Lease[] | undefined;
  /** By lease id. */
  #grants = new Map<string, Grant>();
  /** The outcome of the last `#apply`, for the next request to the leader. */
  #reports: LeaseReport[] = [];
  /** By container id, the shim that this keeper last gave a lease. Each start of a container has a new shim directory. */
  #shimDirs = new Map<string, string | undefined>();
  /**
   * A container keeps its deadline until it is told otherwise, and would be killed under a lease that the leader has removed. So
   * after each change of the leases, `#apply` also clears the deadlines of containers without a lease, until that has succeeded or
   * this many attempts have failed.
   */
  #releaseRounds = 0;
  #isRenewing = false;
  #activeRounds = 0;
  #failures = 0;
  #extension: Promise<void> | undefined;

  constructor(options: Options) {
    this.#options = options;
  }

  get holdsAny(): boolean {
    return this.#leases?.some(({ state }) => state !== "revoked") ?? false;
  }

  /** Call with every assignment message before applying it. */
  assigned({ full, leases }: Assignments): void {
    if (!leases && (!full || this.#leases?.length === 0)) return;
    this.#leases = leases?.leases ?? [];
    this.#releaseRounds = RELEASE_ROUNDS;
    // The clock of a frozen machine may have stood still, so a revoked lease has to end now. If this fails, the loop repeats it.
    if (this.#leases.some(({ state }) => state === "revoked")) this.#apply().catch(() => {});
    if (!this.#isRenewing) void this.#keepRenewing();
  }

  /** Sets a container's lease, if it needs one. Returns false if the container must not start yet. */
  async admit(containerId: string): Promise<boolean> {
    const { engine, ports } = this.#options;
    if (!this.#leases?.length && this.#releaseRounds === 0) return true;
    const container = await engine.inspectContainer(containerId);
    if (this.#leasesOf(container).length === 0) return true;
    return await this.#semaphore.run(async () => {
      const now = await ports.time();
      const leases = this.#leasesOf(container);
      if (leases.some((lease) => (this.#killTimeOf(lease) ?? 0) < now + RESERVE_MS)) return false;
      await this.#setContainerLease(container, leases, now);
      return true;
    });
  }

  /** Requests the extended term during a graceful stop (after the signal aborts), so an upgrade or reboot causes no failover. */
  extend(): Promise<void> {
    const { clock, logger } = this.#options;
    if (!this.#leases?.length) return Promise.resolve();
    const timedOut = new AbortController();
    const attempt = async (): Promise<void> => {
      while (!(await this.#renew(true)) && !timedOut.signal.aborted) await sleep(clock, RETRY_MS);
      if (!timedOut.signal.aborted) await this.#apply();
    };
    this.#extension ??= withTimeout(clock, EXTEND_TIMEOUT_MS, "the leader", attempt()).catch(
      (error: unknown) => {
        timedOut.abort();
        logger.warn(
          { error: messageOf(error) },
          "cannot extend the failover leases; their tasks stop unless creeld is back within 30 s",
        );
      },
    );
    return this.#extension;
  }

  async #keepRenewing(): Promise<void> {
    const { clock, signal } = this.#options;
    this.#isRenewing = true;
    while (!signal.aborted && (this.#leases?.length || this.#releaseRounds > 0)) {
      if (this.#activeRounds < MAX_ROUNDS) void this.#round();
      await sleep(clock, RENEW_MS, signal);
    }
    this.#isRenewing = false;
  }

  async #round(): Promise<void> {
    const { logger, signal } = this.#options;
    this.#activeRounds++;
    try {
      const hasFailed = this.#leases?.length && !(await this.#renew(false));
      this.#failures = hasFailed ? this.#failures + 1 : 0;
      if (this.#failures === MAX_ROUNDS)
        logger.warn("the leader does not renew this node's failover leases; their tasks will stop");
      if (!signal.aborted) await this.#apply();
    } catch (error) {
      logger.debug({ error: messageOf(error) }, "cannot pass the leases to the engine");
    } finally {
      this.#activeRounds--;
    }
  }

  /**
   * Asks the leader for grants, and returns whether it has answered. A term is counted from before the request is sent, while the
   * leader counts from its grant. However long the request takes, the lease therefore expires here first. Rounds overlap and their
   * replies may arrive in any order, so a grant never replaces one with a later deadline.
   */
  async #renew(extend: boolean): Promise<boolean> {
    const { ports, logger, signal } = this.#options;
    try {
      const killAt = (await ports.time()) + leaseTermMs(extend);
      const { versions } = await ports.renew({ extend, reports: this.#reports });
      if (signal.aborted && !extend) return false;
      this.#grants = new Map(
        [...this.#grants].filter(([id]) => this.#leases?.some((lease) => lease.id === id)),
      );
      for (const [id, version] of Object.entries(versions))
        if (killAt >= (this.#grants.get(id)?.killAt ?? 0)) this.#grants.set(id, { version, killAt });
      return true;
    } catch (error) {
      logger.debug({ error: messageOf(error) }, "cannot renew the failover leases");
      return false;
    }
  }

  /** Sets or clears the deadline of each task's container that has a writable mount, and records the outcome in `#reports`. */
  #apply(): Promise<void> {
    const { engine, ports } = this.#options;
    return this.#semaphore.run(async () => {
      const leases = this.#leases ?? [];
      const isReleasing = this.#releaseRounds > 0;
      if (isReleasing) this.#releaseRounds--;
      const reports = leases.flatMap(({ id }): LeaseReport | [] => {
        const grant = this.#grants.get(id);
        return grant ? { id, version: grant.version, error: "" } : [];
      });
      const writers = (await engine.containersWithLabel(TASK_LABEL)).filter(({ spec }) =>
        spec.mounts.some(({ readOnly }) => !readOnly),
      );
      this.#shimDirs = new Map([...this.#shimDirs].filter(([id]) => writers.some((each) => each.id === id)));
      const now = writers.length > 0 ? await ports.time() : 0;
      let isReleased = true;
      await Promise.all(
        writers.map(async (container) => {
          const own = this.#leasesOf(container);
          if (own.length === 0 && !isReleasing) return;
          await this.#setContainerLease(container, own, now).catch((error: unknown) => {
            if (isCreelError(error, "no_such_container")) return;
            if (own.length === 0) isReleased = false;
            for (const report of reports)
              if (own.some(({ id }) => id === report.id)) report.error = messageOf(error);
          });
        }),
      );
      this.#reports = reports;
      // If the leases have changed meanwhile, their release is still to come.
      if (isReleased && leases === this.#leases) this.#releaseRounds = 0;
    });
  }

  /**
   * Gives the container the earliest deadline of its leases, or none if it has no lease.
   *
   * The lease renewer is told first. The engine's request makes the renewer of an earlier creeld give up, so this creeld's renewer
   * must already know the container. It is told of an extended term only once the container has it: otherwise it would wait for the
   * end of that term, while the container is killed at the end of the normal one.
   */
  async #setContainerLease(container: Container, leases: Lease[], sentAt: number): Promise<void> {
    const { ports } = this.#options;
    const { id, state } = container;
    const term = this.#termOf(leases);
    if (term && this.#isOutdated(container, term, sentAt)) throw invalid("a lease has not been renewed");
    const delegate = (delegated: LeaseTerm | undefined): void => {
      if (state.shimDir) ports.delegate({ ...leasedContainerOf(container, leases), sentAt, term: delegated });
    };
    const normalTerm = termUntil(sentAt + leaseTermMs(false));
    const isExtended = term && term.killAt > normalTerm.killAt;
    delegate(isExtended ? normalTerm : term);
    await ports.set({ id, sentAt, term });
    this.#shimDirs.set(id, state.shimDir);
    if (isExtended) delegate(term);
  }

  /**
   * The term that ends with the first of these leases. Throws if one has no grant yet, as after a restart of creeld, so that the
   * container keeps the deadline that it has. A revoked lease ends the term whatever the others are.
   */
  #termOf(leases: Lease[]): LeaseTerm | undefined {
    if (leases.length === 0) return undefined;
    const times = leases.flatMap((lease) => this.#killTimeOf(lease) ?? []);
    if (times.length < leases.length && !times.includes(REVOKED))
      throw invalid("a lease has not been granted yet");
    return termUntil(minOf(times));
  }

  /**
   * Whether the term must not be set, because it could shorten the container's lease. While creeld gets no grants, the lease renewer
   * may get them, and move a running container's deadline past the last one that this keeper knows. The engine obeys the latest
   * request, not the latest deadline, so repeating a grant that is about to expire would kill a container whose lease is valid.
   *
   * A revocation is always set. So is any term of a container that the renewer cannot have served: one that does not run, or that
   * was restarted by hand and has a shim which the renewer does not know.
   */
  #isOutdated({ id, state: { shimDir } }: Container, { killAt }: LeaseTerm, now: number): boolean {
    const isRunning = shimDir !== undefined;
    const isRestarted = this.#shimDirs.has(id) && this.#shimDirs.get(id) !== shimDir;
    return isRunning && !isRestarted && killAt > REVOKED && killAt < now + RESERVE_MS;
  }

  #killTimeOf({ id, state }: Lease): number | undefined {
    return state === "revoked" ? REVOKED : this.#grants.get(id)?.killAt;
  }

  #leasesOf({ spec }: Container): Lease[] {
    return this.#leases?.filter((lease) => isUnderLease(lease, spec.mounts)) ?? [];
  }
}

function leasedContainerOf(
  { id, spec, state, mounts, mergedStopSignal }: Container,
  leases: Lease[],
): Omit<LeasedContainer, "sentAt" | "term"> {
  const leased = mounts.filter((mount) =>
    leases.some((lease) => isUnderLease(lease, [{ ...mount, source: mount.volumeName || mount.source }])),
  );
  return {
    id,
    task: { id: spec.labels[TASK_LABEL] ?? "", leaseIds: leases.map((lease) => lease.id) },
    shimDir: state.shimDir ?? "",
    stopSignal: mergedStopSignal ?? 0,
    paths: leased.map(({ source }) => source),
  };
}
