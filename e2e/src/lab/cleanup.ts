import type { Lab } from "../../../tools/src/lab/lab.ts";
import { docker } from "../clients/cli.ts";
import { until } from "../wait.ts";

/** Removes all objects of these kinds from the cluster, without waiting for tasks to stop. */
export async function removeAll(lab: Lab, ...kinds: ("service" | "secret" | "config")[]): Promise<void> {
  for (const kind of kinds) {
    const objects = await lab.rest("node1").get<{ ID: string }[]>(`/${kind}s`);
    if (objects.length > 0) await docker(lab).ok(kind, "rm", ...objects.map(({ ID }) => ID));
  }
}

/** Removes all services, and waits until the containers of their tasks are gone. */
export async function removeServices(lab: Lab): Promise<void> {
  const rest = lab.rest("node1");
  for (const { ID } of await rest.get<{ ID: string }[]>("/services")) await rest.delete(`/services/${ID}`);
  const filters = encodeURIComponent(JSON.stringify({ label: ["com.docker.swarm.task.id"] }));
  for (const { name } of lab.nodes)
    await until(`${name} has no containers of tasks`, async () => {
      const containers = await lab.rest(name).get<unknown[]>(`/containers/json?all=1&filters=${filters}`);
      return containers.length === 0;
    });
}

/** Removes all containers of all nodes. */
export async function removeContainers(lab: Lab): Promise<void> {
  for (const { name } of lab.nodes) {
    const containers = await lab.rest(name).get<{ Id: string }[]>("/containers/json?all=1");
    if (containers.length > 0) await docker(lab, name).ok("rm", "-f", ...containers.map(({ Id }) => Id));
  }
}

/** Makes drained and paused nodes active again. */
export async function activateNodes(lab: Lab): Promise<void> {
  const nodes = await lab.rest("node1").get<{ ID: string; Spec: { Availability: string } }[]>("/nodes");
  for (const { ID, Spec } of nodes)
    if (Spec.Availability !== "active")
      await docker(lab).ok("node", "update", "--availability", "active", ID);
}
