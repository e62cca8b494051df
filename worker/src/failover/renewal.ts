import {
  type GrantedLeases,
  type LeasesServer,
  LeasesService,
  type RenewLeases,
} from "@creel/shared/gen/cluster/v1/failover.ts";
import { NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { NodeConnector } from "@creel/shared/tls";

/** An overloaded leader's late grant is still worth having. */
const CALL_TIMEOUT_MS = 15_000;

/** Requests the renewal of this node's leases from the leader. */
export type Renew = (request: RenewLeases) => Promise<GrantedLeases>;

/**
 * Calls all managers in parallel, so that a dead one causes no delay. Independent of the session, whose heartbeat may be slow.
 */
export function leaseRenewal(peers: NodeConnector, managers: () => readonly string[]): Renew {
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
