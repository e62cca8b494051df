import { elapsed, type Millis, messageOf } from "@creel/shared";
import type { ObjectWrite } from "@creel/shared/gen/cluster/v1/control.ts";
import {
  type GrantedLeases,
  type Lease,
  type LeasedTask,
  type LeasesServer,
  LeasesService,
  type RenewLeases,
} from "@creel/shared/gen/cluster/v1/failover.ts";
import { NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import { write } from "@creel/shared/kind";
import { LEASES } from "@creel/shared/kinds/failover";
import { leaseTermMs } from "@creel/shared/leases";
import { unaryMethod } from "../../../cluster/grpc/unary-method.ts";
import type { ManagerContext } from "../../../feature.ts";
import type { ControllerContext } from "../../../orchestration/controllers/controller.ts";
import { lostTaskVerdict } from "../../../orchestration/loops/lost-tasks.ts";
import { leasesOn } from "../../../state/locations/mod.ts";
import { isDown, type StoreView } from "../../../state/store/mod.ts";
import { updateLease } from "./records.ts";
import { servesWithoutCreeld } from "./revocation.ts";

/** Safety margin for killing the containers, and for clock drift. */
const MARGIN_MS = 5_000;
/** A busy node may lose its session for a moment, and still renew its leases. */
const DOWN_GRACE_MS = 30_000;
/** A renewal is stored this often, so that a leader after a power cut knows until when the node ran. */
const ACTIVE_MS = 15_000;
const MAX_ERROR_LENGTH = 300;

/** Renews the nodes' leases during one leadership term, and tracks when each is certain to have expired. */
export class LeaseGranter {
  readonly #manager: ManagerContext;
  readonly #context: ControllerContext;
  /** The start of this term. The previous leader may have granted leases until then. */
  readonly #termStartedAt: number;
  /** The monotonic time of the last grant, by lease id. */
  readonly #lastGrantedAt = new Map<string, number>();
  /** The same, without the grants to the lease renewer. */
  readonly #lastCreeldAt = new Map<string, number>();

  constructor(manager: ManagerContext, context: ControllerContext) {
    this.#manager = manager;
    this.#context = context;
    this.#termStartedAt = elapsed(context.clock);
    const { server, replica } = manager;
    const service: LeasesServer = {
      renew: unaryMethod(replica, (request, call) => this.#renew(server.identityOf(call).nodeId, request)),
    };
    context.signal.throwIfAborted();
    server.add(LeasesService, service, { renew: [NodeRole.NODE_ROLE_MANAGER, NodeRole.NODE_ROLE_WORKER] });
    context.signal.addEventListener("abort", () => server.remove(LeasesService));
  }

  /**
   * Whether no container can still run under the lease. A node counts its term from before its request, so the term has ended there
   * once it has ended here, counted from the last grant. A new leader does not know its predecessor's grants, and counts from its own
   * start. The answer is final only for a revoked lease, since any other can be granted again.
   */
  hasExpired(lease: Lease): boolean {
    return elapsed(this.#context.clock) >= this.lastAt(lease) + leaseTermMs(lease.extended) + MARGIN_MS;
  }

  /** When the lease may last have been granted, on the monotonic clock. */
  lastAt({ id }: Lease): number {
    return this.#lastGrantedAt.get(id) ?? this.#termStartedAt;
  }

  /** For how long only the lease renewer has renewed the lease, as far as this leader knows. */
  timeWithoutCreeld(lease: Lease): number {
    return this.lastAt(lease) - (this.#lastCreeldAt.get(lease.id) ?? this.#termStartedAt);
  }

  async #renew(nodeId: string, { extend, reports, task }: RenewLeases): Promise<GrantedLeases> {
    const { view, propose, signal, clock, logger } = this.#context;
    const open = (): Lease[] =>
      leasesOn(view(), nodeId).filter((lease) => isRenewable(view(), lease, task, clock.now()));
    const activeUntil = Math.floor(clock.now()) + (extend ? leaseTermMs(true) : ACTIVE_MS);
    // An extended term is stored before it is granted, so that a later leader waits for all of it. A report on the lease's current
    // version ends the extension. Leases that are already extended are therefore written too: their new version keeps a report that
    // was sent before this request from ending the term that it grants.
    if (extend) {
      for (const { id } of open()) this.#lastCreeldAt.set(id, elapsed(clock));
      await propose([write(open().map((lease) => updateLease(lease, { extended: true, activeUntil })))]);
    }
    // A deposed leader must not grant, because its successor counts the term from its own start. So a majority confirms the
    // leadership after the request has arrived.
    await this.#manager.replica.linearizableView();
    this.#manager.replica.requireLeader();
    signal.throwIfAborted();

    const granted = open().filter(({ extended }) => extended || !extend);
    this.#record(granted, task === undefined);
    const update = (lease: Lease): ObjectWrite | undefined =>
      task ? this.#renewedWithoutCreeld(lease, activeUntil) : renewed(lease, reports, activeUntil);
    const writes = extend ? [] : granted.flatMap((lease) => update(lease) ?? []);
    // a slow disk must not delay the grant
    if (writes.length > 0)
      propose([write(writes)]).catch((error: unknown) =>
        logger.debug({ error: messageOf(error) }, "cannot store a node's report of its leases"),
      );
    return {
      versions: Object.fromEntries(granted.map(({ id, meta }) => [id, meta?.version ?? 0])),
      removed: task ? removedLeases(view(), task) : [],
    };
  }

  #record(granted: Lease[], isForCreeld: boolean): void {
    const [leases, now] = [this.#context.view().of(LEASES), elapsed(this.#context.clock)];
    for (const times of isForCreeld ? [this.#lastGrantedAt, this.#lastCreeldAt] : [this.#lastGrantedAt]) {
      for (const id of times.keys()) if (!leases.get(id)) times.delete(id);
      for (const { id } of granted) times.set(id, now);
    }
  }

  /** The lease renewer sends no reports, so an extended term ends when it has run out. */
  #renewedWithoutCreeld(lease: Lease, activeUntil: Millis | undefined): ObjectWrite | undefined {
    return lease.extended && this.timeWithoutCreeld(lease) >= leaseTermMs(true) + MARGIN_MS
      ? updateLease(lease, { extended: false, activeUntil })
      : stillActive(lease, activeUntil);
  }
}

/** `task` is set if the lease renewer asks. Unlike creeld, it has checked the container and its disks. */
function isRenewable(view: StoreView, lease: Lease, task: LeasedTask | undefined, now: Millis): boolean {
  const node = view.node(lease.nodeId);
  if (lease.state === "revoked") return false;
  if (task) return task.leaseIds.includes(lease.id) && servesWithoutCreeld(view, lease);
  return !isDown(node) || Math.abs(now - (node?.status?.since ?? 0)) <= DOWN_GRACE_MS;
}

/**
 * The task's leases that have been removed, which lets the renewer clear its container's deadline. A lease is also removed after its
 * data was restored elsewhere by hand, and then the old writer must stop. So a task that is unknown or disconnected is told of no
 * removal, and its lease expires.
 */
function removedLeases(view: StoreView, { id, leaseIds }: LeasedTask): string[] {
  const task = view.record(id);
  if (!task || lostTaskVerdict(view, task) === "disconnected") return [];
  return leaseIds.filter((leaseId) => !view.of(LEASES).get(leaseId));
}

function stillActive(lease: Lease, activeUntil: Millis | undefined): ObjectWrite | undefined {
  return Math.abs((activeUntil ?? 0) - (lease.activeUntil ?? 0)) >= ACTIVE_MS
    ? updateLease(lease, { activeUntil })
    : undefined;
}

function renewed(
  lease: Lease,
  reports: RenewLeases["reports"],
  activeUntil: Millis | undefined,
): ObjectWrite | undefined {
  if (lease.state === "held" && !lease.extended) return stillActive(lease, activeUntil);
  const report = reports.find(({ id, version }) => id === lease.id && version === lease.meta?.version);
  if (!report) return undefined;
  const problem = report.error.slice(0, MAX_ERROR_LENGTH);
  if (problem === "") return updateLease(lease, { state: "held", extended: false, activeUntil, problem });
  return problem !== lease.problem ? updateLease(lease, { problem, activeUntil: undefined }) : undefined;
}
