import type { Millis } from "@creel/shared";
import type { ObjectWrite } from "@creel/shared/gen/cluster/v1/control.ts";
import type { Lease } from "@creel/shared/gen/cluster/v1/failover.ts";
import { hostnameOf } from "@creel/shared/node-name";
import { isActive } from "../../../state/locations/mod.ts";
import { isReady, occupiesNode, type StoreView } from "../../../state/store/mod.ts";
import { abortOperation } from "../../volume-inventory/operations.ts";
import { hasNodeOrDiskFailed } from "./policy.ts";
import { lastFailoverRestore, updateLease } from "./records.ts";
import { revocationOf, tasksUnder } from "./revocation.ts";

/** The next step of a lease's failover: the writes that revoke it or abort its restore, or the start of a restore. */
export function nextStep(
  view: StoreView,
  lease: Lease,
  hasExpired: boolean,
  now: Millis,
): ObjectWrite[] | "restore" {
  const [node, restore] = [view.node(lease.nodeId), lastFailoverRestore(view, lease)];
  if (!node || lease.recorded) return [];
  if (restore && isActive(restore)) {
    if (!isReady(node) || hasNodeOrDiskFailed(view, lease)) return [];
    const reason = `${hostnameOf(node)} is back with newer data; the data is unchanged`;
    return abortOperation(restore, reason, now);
  }
  if (!hasNodeOrDiskFailed(view, lease)) return [];
  if (lease.state === "held") {
    const revocation = revocationOf(view, lease, hasExpired, now);
    return revocation ? [updateLease(lease, { ...revocation, problem: "" })] : [];
  }
  const hasStopped = hasExpired || (isReady(node) && !tasksUnder(view, lease).some(occupiesNode));
  return lease.state === "revoked" && hasStopped && !restore?.cancelled ? "restore" : [];
}
