// What creeld and the lease renewer both need to renew a failover lease.

import {
  type GrantedLeases,
  type LeasesServer,
  LeasesService,
  type RenewLeases,
} from "@creel/shared/gen/cluster/v1/failover.ts";
import { NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { LeaseTerm, SetLeaseRequest } from "@creel/shared/gen/engine/v1/engine.ts";
import { LEASE_GRACE_MS } from "@creel/shared/leases";
import type { NodeConnector } from "@creel/shared/tls";
import type { EngineClient } from "../engine/client.ts";

export const RENEW_MS = 3_000;
/** Rounds overlap, so that one that waits for a dead leader does not delay the request to its successor. */
export const MAX_ROUNDS = 6;
const ENGINE_TIMEOUT_MS = 10_000;
/** An overloaded leader's late grant is still worth having. */
const CALL_TIMEOUT_MS = 15_000;

/** The engine's and the leader's side of leases. */
export interface LeasePorts {
  /** Milliseconds since the boot. */
  time(): Promise<number>;
  set(request: SetLeaseRequest): Promise<unknown>;
  /** Requests the renewal of this node's leases from the leader. */
  renew(request: RenewLeases): Promise<GrantedLeases>;
}

export function leasePorts(
  { containers }: EngineClient,
  peers: NodeConnector,
  managers: () => readonly string[],
): LeasePorts {
  return {
    time: async () => (await containers.leaseTime({}, { timeoutMs: ENGINE_TIMEOUT_MS })).now,
    set: (request) => containers.setLease(request, { timeoutMs: ENGINE_TIMEOUT_MS }),
    renew: leaseRenewal(peers, managers),
  };
}

export function termUntil(killAt: number): LeaseTerm {
  return { killAt, stopAt: Math.max(killAt - LEASE_GRACE_MS, 0) };
}

/**
 * Calls all managers in parallel, so that a dead one causes no delay. Independent of the session, whose heartbeat may be slow.
 */
export function leaseRenewal(peers: NodeConnector, managers: () => readonly string[]): LeasePorts["renew"] {
  return (request) =>
    Promise.any(
      managers().map(async (addr) => {
        using peer = peers.open<LeasesServer>(
          LeasesService,
          addr,
          { role: NodeRole.NODE_ROLE_MANAGER },
          CALL_TIMEOUT_MS,
        );
        return await peer.calls.renew(request);
      }),
    );
}
