// Finds the Compose projects that share networks or volumes.

import type { ConnectedProject } from "@creel/shared/gen/cluster/v1/docker.ts";
import { PREDEFINED_NETWORKS } from "@creel/shared/kinds/docker";
import { isRunning, type ListedContainer } from "./client.ts";
import { projectOf } from "./writers.ts";

/** Whether the container is a Swarm task. */
export const isTask = ({ Labels }: ListedContainer): boolean => Boolean(Labels?.["com.docker.swarm.task.id"]);

/** The container's user-defined networks and its volumes, as strings such as `network proxy` and `volume uploads`. */
export function resourcesOf({ NetworkSettings, Mounts }: ListedContainer): string[] {
  const networks = Object.keys(NetworkSettings?.Networks ?? {}).filter(
    (name) => !PREDEFINED_NETWORKS.includes(name),
  );
  const volumes = (Mounts ?? []).filter(({ Type }) => Type === "volume");
  return [...networks.map((name) => `network ${name}`), ...volumes.map(({ Name }) => `volume ${Name}`)];
}

/** The running projects transitively connected to `start`. Swarm stacks are excluded, as Swarm does not record their files. */
export function connectedProjects(containers: ListedContainer[], start: string): ConnectedProject[] {
  const resources = new Map<string, Set<string>>();
  for (const [project, own] of Map.groupBy(
    containers.filter((each) => !isTask(each)),
    projectOf,
  ))
    if (project && (project === start || own.some(({ State }) => isRunning(State))))
      resources.set(project, new Set(own.flatMap(resourcesOf)));

  const found: ConnectedProject[] = [{ project: start, reason: "" }];
  for (const { project: known } of found)
    for (const [project, used] of resources) {
      const [shared] = resources.get(known)?.intersection(used) ?? [];
      if (shared && !found.some((each) => each.project === project))
        found.push({ project, reason: `shares the ${shared} with ${known}` });
    }
  return found.slice(1).sort((a, b) => a.project.localeCompare(b.project));
}

/** Whether the container is a replica of one of these projects. One-off containers of `docker compose run` are not. */
export function isReplicaOf(container: ListedContainer, projects: string[]): boolean {
  return (
    projects.includes(projectOf(container) ?? "") &&
    container.Labels?.["com.docker.compose.oneoff"] !== "True"
  );
}
