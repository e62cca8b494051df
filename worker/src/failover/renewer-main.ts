// The process of the lease renewer. It imports no more than it needs, since it runs on every node with a failover lease.

import { readFileSync, writeFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { isDeepStrictEqual } from "node:util";
import { createLogger, systemClock } from "@creel/shared";
import { LiveIdentity, tlsNodeConnector } from "@creel/shared/tls";
import { LeaseRenewer } from "./lease-renewer.ts";
import { leaseRenewal, RENEW_MS } from "./renewal.ts";
import { localContainers } from "./renewer-containers.ts";
import type { RenewerMessage } from "./renewer-process.ts";

/** Exits once the renewer of a later creeld has started. */
function claimPidfile(pidfile: string): void {
  try {
    writeFileSync(pidfile, `${process.pid}\n`);
  } catch {
    // On a full disk, renewers overlap until their terms end. That is safe.
    return;
  }
  setInterval(() => {
    try {
      const owner = Number(readFileSync(pidfile, "utf8"));
      if (owner > 0 && owner !== process.pid) process.exit(0);
    } catch {
      // no other renewer has claimed it
    }
  }, RENEW_MS);
}

const [engineSocket = "", engineBinary = "", pidfile = ""] = process.argv.slice(2);
process.title = "creel-leases";
claimPidfile(pidfile);
let latest: RenewerMessage;
let identity: LiveIdentity | undefined;
let renewer: LeaseRenewer | undefined;
for await (const line of createInterface({ input: process.stdin })) {
  try {
    latest = JSON.parse(line);
  } catch {
    // creeld was killed in the middle of a line
    break;
  }
  identity ??= new LiveIdentity(latest.identity);
  if (!isDeepStrictEqual(identity.current(), latest.identity)) identity.replace(latest.identity);
  renewer ??= new LeaseRenewer({
    containers: localContainers(engineSocket, engineBinary),
    renew: leaseRenewal(tlsNodeConnector(identity), () => latest.managers),
    clock: systemClock,
    logger: createLogger("info", { program: process.title }),
    onIdle: () => process.exit(0),
  });
  renewer.update(latest.container);
}
// creeld has exited. The clock's timers alone would not keep this process alive.
if (renewer) setInterval(() => {}, 2 ** 30);
else process.exit(0);
