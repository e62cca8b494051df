import type { Lab } from "../../tools/src/lab/lab.ts";
import { docker } from "./cli.ts";
import { until } from "./wait.ts";

/** Removes all objects of these kinds from the cluster, without waiting for tasks to stop. */
export async function removeAll(lab: Lab, ...kinds: ("service" | "secret" | "config")[]): Promise<void> {
  for (const kind of kinds) {
    const objects = await lab.rest("node1").get<{ ID: string }[]>(`/${kind}s`);
    if (objects.length > 0) await docker(lab).ok(kind, "rm", ...objects.map(({ ID }) => ID));
  }
}

/** Removes all services, and waits until no node has a container. */
export async function removeServicesAndWait(lab: Lab): Promise<void> {
  await removeAll(lab, "service");
  for (const { name } of lab.nodes)
    await until(`no container on ${name}`, async () => {
      const containers = await lab.rest(name).get<unknown[]>("/containers/json?all=1");
      return containers.length === 0;
    });
}

/** Makes drained and paused nodes active again. */
export async function activateNodes(lab: Lab): Promise<void> {
  const nodes = await lab.rest("node1").get<{ ID: string; Spec: { Availability: string } }[]>("/nodes");
  for (const { ID, Spec } of nodes)
    if (Spec.Availability !== "active")
      await docker(lab).ok("node", "update", "--availability", "active", ID);
}
