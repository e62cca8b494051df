// The lease renewer (worker/src/failover) outlives creeld, like the engine and the proxy.

import { join } from "node:path";
import { livePid } from "../host/pidfile.ts";

export function renewerPidfile(execRoot: string): string {
  return join(execRoot, "leases.pid");
}

/** Without this, it would stay until the extended term of a graceful stop ends. */
export function stopLeaseRenewer(execRoot: string): void {
  const pid = livePid(renewerPidfile(execRoot), /creel-leases/);
  try {
    if (pid !== undefined) process.kill(pid, "SIGKILL");
  } catch {
    // it has just exited
  }
}
