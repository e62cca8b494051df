import { elapsed, type Millis, messageOf } from "@creel/shared";
import type { ObjectWrite } from "@creel/shared/gen/cluster/v1/control.ts";
import {
  type GrantedLeases,
  type Lease,
  type LeasesServer,
  LeasesService,
  type RenewLeases,
} from "@creel/shared/gen/cluster/v1/failover.ts";
import { type Node, NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import { write } from "@creel/shared/kind";
import { leaseTermMs } from "@creel/shared/leases";
import type { ControllerContext } from "../controllers/controller.ts";
import { leasesOn } from "../dispatcher/leases.ts";
import type { ManagerParts } from "../feature.ts";
import { unaryMethod } from "../grpc/unary-method.ts";
import { isDown } from "../store/mod.ts";
import { changed } from "./records.ts";

/** For the kill to take effect, and for clocks that run at different rates. */
const MARGIN_MS = 5_000;
/** A busy node may lose its session for a moment, and still renew its leases. */
const DOWN_GRACE_MS = 30_000;
const MAX_ERROR_LENGTH = 300;

/** Renews the nodes' leases during one term of leadership, and knows when each has surely expired. */
export class Grants {
  readonly #parts: ManagerParts;
  readonly #context: ControllerContext;
  /** An earlier leader may have granted leases until then. */
  readonly #since: number;
  /** By node. */
  readonly #last = new Map<string, number>();

  constructor(parts: ManagerParts, context: ControllerContext) {
    this.#parts = parts;
    this.#context = context;
    this.#since = elapsed(context.clock);
    const { server, replica } = parts;
    const service: LeasesServer = {
      renew: unaryMethod(
        () => replica.leaderAddr(),
        (request, call) => this.#renew(server.identityOf(call).nodeId, request),
      ),
    };
    context.signal.throwIfAborted();
    server.add(LeasesService, service, { renew: [NodeRole.NODE_ROLE_MANAGER, NodeRole.NODE_ROLE_WORKER] });
    context.signal.addEventListener("abort", () => server.remove(LeasesService));
  }

  /** Whether no container can run under the lease any more. Only for a revoked one does that last. */
  hasExpired({ nodeId, extended }: Lease): boolean {
    return (
      elapsed(this.#context.clock) >=
      (this.#last.get(nodeId) ?? this.#since) + leaseTermMs(extended) + MARGIN_MS
    );
  }

  async #renew(nodeId: string, { extend, reports }: RenewLeases): Promise<GrantedLeases> {
    const { view, propose, signal, clock, logger } = this.#context;
    const open = (): Lease[] =>
      isGivenUp(view().node(nodeId), clock.now())
        ? []
        : leasesOn(view(), nodeId).filter(({ state }) => state !== "revoked");
    // Also for one that is extended already: its new version voids the reports that are still on their way.
    if (extend) await propose([write(open().map((lease) => changed(lease, { extended: true })))]);
    await this.#parts.replica.linearizableView();
    this.#parts.replica.requireLeader();
    signal.throwIfAborted();

    const granted = open().filter(({ extended }) => extended || !extend);
    if (granted.length > 0) this.#last.set(nodeId, elapsed(clock));
    const writes = extend ? [] : granted.flatMap((lease) => reported(lease, reports) ?? []);
    // a slow disk must not delay the grant
    if (writes.length > 0)
      propose([write(writes)]).catch((error: unknown) =>
        logger.debug({ error: messageOf(error) }, "cannot store a node's report of its leases"),
      );
    return { versions: Object.fromEntries(granted.map(({ id, meta }) => [id, meta?.version ?? 0])) };
  }
}

function isGivenUp(node: Node | undefined, now: Millis): boolean {
  return isDown(node) && Math.abs(now - (node?.status?.since ?? 0)) > DOWN_GRACE_MS;
}

function reported(lease: Lease, reports: RenewLeases["reports"]): ObjectWrite | undefined {
  const report = reports.find(({ id, version }) => id === lease.id && version === lease.meta?.version);
  if (!report || (lease.state === "held" && !lease.extended)) return undefined;
  const problem = report.error.slice(0, MAX_ERROR_LENGTH);
  if (problem === "") return changed(lease, { state: "held", extended: false, problem });
  return lease.state === "pending" && problem !== lease.problem ? changed(lease, { problem }) : undefined;
}
