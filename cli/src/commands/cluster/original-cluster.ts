// The new manager looks for the original cluster too, but cannot reach one on another private network. The user's contexts can.

import { CreelError } from "@creel/shared/errors";
import { hostsOf } from "../../config/contexts.ts";
import { Machine } from "../../machines/machine.ts";
import { parseTarget } from "../../ssh/target.ts";
import { contextsOf } from "./create.ts";

/** Throws if a manager of this cluster answers at an SSH address of a saved context. */
export async function requireOriginalGone(clusterId: string): Promise<void> {
  const hosts = [...new Set(contextsOf(clusterId).flatMap(hostsOf))].filter((host) =>
    host.startsWith("ssh://"),
  );
  // a lost machine fails in any way
  const answers = await Promise.all(hosts.map((host) => isManagerOf(clusterId, host).catch(() => false)));
  const alive = hosts.filter((_, i) => answers[i]);
  if (alive.length > 0) throw new CreelError("original_cluster_alive", { managers: alive.join(", ") });
}

/** A rehearsal has the cluster's ID too, but does not count. */
async function isManagerOf(clusterId: string, host: string): Promise<boolean> {
  const machine = await Machine.connect(parseTarget(host));
  try {
    const { Swarm } = await machine.client.call("GET /info");
    if (!Swarm.ControlAvailable || Swarm.Cluster?.ID !== clusterId) return false;
    return !(await machine.client.call("GET /creel/backups")).Rehearsal;
  } finally {
    machine.close();
  }
}
