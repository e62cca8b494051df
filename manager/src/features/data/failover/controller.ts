import {
  backoff,
  elapsed,
  invalid,
  type Millis,
  messageOf,
  newId,
  retryOutOfSequence,
  unless,
} from "@creel/shared";
import type { ObjectWrite } from "@creel/shared/gen/cluster/v1/control.ts";
import type { Lease } from "@creel/shared/gen/cluster/v1/failover.ts";
import { write } from "@creel/shared/kind";
import { FAILOVERS, LEASES } from "@creel/shared/kinds/failover";
import { policyOf } from "@creel/shared/policy";
import type { ManagerContext } from "../../../feature.ts";
import type { Controller, ControllerContext } from "../../../orchestration/controllers/controller.ts";
import {
  type ChangeSet,
  hasChangesOf,
  isReady,
  isShuttingDown,
  type StoreView,
} from "../../../state/store/mod.ts";
import { assignOperationIds } from "../../volume-inventory/operations.ts";
import { formatVolumeName } from "../../volume-inventory/volume-instance.ts";
import { VolumeAdmin } from "../backups/admin.ts";
import { checkRestore } from "../backups/restore.ts";
import { LeaseGranter } from "./grants.ts";
import { nextStep } from "./next-step.ts";
import {
  type FailoverGroup,
  failoverGroups,
  hasEnoughManagers,
  hasNodeOrDiskFailed,
  isLeaseOf,
  leaseOf,
  usesFailover,
} from "./policy.ts";
import { bestSource, hasRecentCopies, setupBlocker } from "./readiness.ts";
import { leaseWrites, updateLease } from "./records.ts";
import { excessLoss, requestFor } from "./restore.ts";

const TICK_MS = 1_000;
/** A failing disk may break the copies before its node reports it. */
const STALE_COPY_MS = 15_000;
const RETRY_MS = { first: 5_000, max: 60_000 };

/** Keeps a lease for each protected group of volumes, and restores the group elsewhere once its lease has expired. */
export class FailoverController implements Controller {
  readonly #manager: ManagerContext;
  #grants: LeaseGranter | undefined;
  #hasBegun = false;
  /** By lease. `nextAt` is infinite during an attempt. */
  readonly #attempts = new Map<string, { count: number; nextAt: number }>();

  /** Per lease, the monotonic time since which a failover has been impossible. */
  readonly #uselessSince = new Map<string, number>();

  constructor(manager: ManagerContext) {
    this.#manager = manager;
  }

  concerns(changes: ChangeSet): boolean {
    const isLabelled = changes.services.values().some(({ after }) => after && policyOf(after.spec).failover);
    // Retry immediately: the operator may have fixed the cause.
    if (isLabelled || changes.nodes.values().some(({ before, after }) => !isReady(before) && isReady(after)))
      for (const attempt of this.#attempts.values())
        if (attempt.nextAt < Infinity) attempt.nextAt = -Infinity;
    return isLabelled || hasChangesOf(changes, LEASES);
  }

  async run(context: ControllerContext): Promise<Millis | undefined> {
    const { view, clock, random } = context;
    this.#grants ??= new LeaseGranter(this.#manager, context);
    const commit = async (writes: ObjectWrite[]): Promise<void> => {
      // On a conflict with a node's report, the next round retries.
      if (writes.length > 0) await context.propose([write(writes)]).catch(unless("out_of_sequence"));
    };
    // After a full outage, give slow-booting nodes the same grace period as for a reboot.
    if (!this.#hasBegun && this.#manager.leadsAfterOutage())
      for (const lease of view().list(LEASES))
        if (lease.state === "held") await commit([updateLease(lease, { extended: true })]);
    this.#hasBegun = true;

    const grants = this.#grants;
    const leased = activeGroups(view()).filter((group) => this.#needsLease(context, grants, group));
    await commit(leaseWrites(view(), leased, () => newId(random)));
    for (const byLease of [this.#attempts, this.#uselessSince])
      for (const id of byLease.keys()) if (!view().of(LEASES).get(id)) byLease.delete(id);
    const leases = view().list(LEASES);
    await commit(leases.flatMap((lease) => this.#reconcileLease(context, lease, grants.hasExpired(lease))));
    const isInUse = view().of(LEASES).size + view().of(FAILOVERS).size > 0 || usesFailover(view());
    return isInUse ? clock.now() + TICK_MS : undefined;
  }

  /** A lease is dropped if no failover is possible, since its expiry would only stop the service. */
  #needsLease({ view, clock }: ControllerContext, grants: LeaseGranter, group: FailoverGroup): boolean {
    const [lease, blocker] = [leaseOf(view(), group), setupBlocker(view(), group)];
    const canFailOver = !blocker && hasRecentCopies(view(), group, clock.now());
    if (!lease) return canFailOver;
    // No copy is made without creeld, so the last one is at least this old.
    const withoutCreeldMs = grants.timeWithoutCreeld(lease);
    if (withoutCreeldMs > 0) return withoutCreeldMs <= group.maxLossMs;
    if (canFailOver || hasNodeOrDiskFailed(view(), group) || isShuttingDown(view().node(group.nodeId))) {
      this.#uselessSince.delete(lease.id);
      return true;
    }
    // Wait for a later renewal, which proves that the cause is not this node's own failure.
    const since = this.#uselessSince.getOrInsert(lease.id, elapsed(clock));
    return grants.lastAt(lease) <= since + (blocker ? 0 : STALE_COPY_MS);
  }

  #reconcileLease(context: ControllerContext, lease: Lease, hasExpired: boolean): ObjectWrite[] {
    const step = nextStep(context.view(), lease, hasExpired, context.clock.now());
    if (step !== "restore") return step;
    this.#attemptIfDue(context, lease);
    return [];
  }

  #attemptIfDue(context: ControllerContext, lease: Lease): void {
    const { clock, logger, signal } = context;
    const attempt = this.#attempts.getOrInsert(lease.id, { count: 0, nextAt: -Infinity });
    if (elapsed(clock) < attempt.nextAt) return;
    attempt.nextAt = Infinity;
    void this.#restore(context, lease)
      .catch(async (error: unknown) => {
        const problem = messageOf(error);
        if (problem !== lease.problem) await context.propose([write([updateLease(lease, { problem })])]);
      })
      .catch(
        (error: unknown) =>
          signal.aborted ||
          logger.warn({ error: messageOf(error) }, "cannot record why a failover has failed"),
      )
      .finally(() => {
        attempt.nextAt = elapsed(clock) + backoff(RETRY_MS.first, RETRY_MS.max, ++attempt.count);
      });
  }

  async #restore({ view, clock, propose, logger }: ControllerContext, lease: Lease): Promise<void> {
    const lostGroup = (): FailoverGroup | undefined =>
      activeGroups(view()).find((group) => isLeaseOf(lease, group) && hasNodeOrDiskFailed(view(), lease));
    const before = lostGroup();
    if (!before) return;
    const withoutCopy = before.instances.find((each) => !bestSource(view(), each, clock.now()));
    if (withoutCopy)
      throw invalid(
        `${formatVolumeName(withoutCopy.name)} has no backup, and no standby copy on a node that is up`,
      );
    const plan = await new VolumeAdmin(this.#manager).planRestore(requestFor(before));
    await retryOutOfSequence(async () => {
      const group = lostGroup();
      if (!group) return;
      const [operation, now] = [plan(view()), clock.now()];
      const excess = excessLoss(view(), group, lease, operation, now);
      if (excess && !operation.lastCopy) throw invalid(excess);
      if (excess) operation.lastCopy = "required";
      if (operation.snapshot) checkRestore(view(), operation, operation.snapshot, now);
      const {
        ids: [operationId = ""],
        writes,
      } = assignOperationIds(view(), [operation], now);
      await propose([write([...writes, updateLease(lease, { operationId, problem: "" })])]);
      logger.warn({ volumes: lease.volumes, node: lease.nodeId, operation: operationId }, "failing over");
    });
  }
}

function activeGroups(view: StoreView): FailoverGroup[] {
  return hasEnoughManagers(view) ? failoverGroups(view) : [];
}
