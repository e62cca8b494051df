// Finds Docker containers that write to the same directories as Creel's tasks.

import { hostname } from "node:os";
import { isWithin } from "@creel/shared/data-files";
import type { DatabaseWriter, DockerQuery } from "@creel/shared/gen/cluster/v1/docker.ts";
import { isSystemPath } from "@creel/shared/mount-kinds";
import { STACK_LABEL } from "@creel/shared/stack";
import { permanentError } from "../volumes/environment.ts";
import { resolved } from "../volumes/folders.ts";
import { type Docker, isRunning, type ListedContainer } from "./client.ts";
import { findDatabase } from "./files.ts";

/** An entry of `GET /volumes`. */
export interface ListedVolume {
  Name: string;
  Driver: string;
  Mountpoint: string;
  Options: Record<string, string> | null;
}

/** The container's name, without the leading slash. */
export const nameOf = ({ Names, Id }: ListedContainer): string =>
  Names.find((name) => name.lastIndexOf("/") === 0)?.slice(1) ?? Id;

/** The container's Swarm stack or Compose project. The project label alone is not enough: it can be inherited from an image. */
export function projectOf({ Labels }: ListedContainer): string | undefined {
  if (Labels?.["com.docker.swarm.task.id"]) return Labels[STACK_LABEL];
  return Labels?.["com.docker.compose.oneoff"] ? Labels["com.docker.compose.project"] : undefined;
}

/** All of Docker's volumes, by name. */
export async function listVolumes(docker: Docker): Promise<Map<string, ListedVolume>> {
  const { Volumes } = await docker.get<{ Volumes: ListedVolume[] | null }>("/volumes");
  return new Map(Volumes?.map((volume) => [volume.Name, volume]));
}

/** The node's path behind a mount. */
export function pathOf(
  { Name = "", Source }: { Name?: string; Source: string },
  volumes: Map<string, ListedVolume>,
): string {
  const { Options, Mountpoint } = volumes.get(Name) ?? {};
  return (/\br?bind\b/.test(Options?.o ?? "") && Options?.device) || Mountpoint || Source;
}

function writtenPaths({ Mounts }: ListedContainer, volumes: Map<string, ListedVolume>): string[] {
  return (Mounts ?? [])
    .filter(({ RW }) => RW)
    .map((mount) => resolved(pathOf(mount, volumes)))
    .filter((path) => path !== "" && !isSystemPath(path));
}

/**
 * Finds the containers that can write to a database under the queried paths. Unless `allWriters` is set, a container of another
 * project that mounts a parent directory is ignored: it is a backup tool or a file manager.
 */
export async function databaseWriters(
  docker: Docker,
  containers: ListedContainer[],
  volumes: Map<string, ListedVolume>,
  query: DockerQuery,
): Promise<DatabaseWriter[]> {
  const writers: DatabaseWriter[] = [];
  const pairs = containers.flatMap((container) =>
    writtenPaths(container, volumes).map((theirs) => ({ container, theirs })),
  );
  for (const path of query.writtenPaths) {
    const ours = resolved(path);
    for (const { container, theirs } of pairs) {
      const isNested =
        projectOf(container) === query.project && (isWithin(theirs, ours) || isWithin(ours, theirs));
      const overlaps = ours === theirs || isNested || (query.allWriters && isWithin(ours, theirs));
      if (!overlaps) continue;
      const running = isRunning(container.State);
      if (!running && (await docker.container(container.Id))?.HostConfig.RestartPolicy.Name !== "always")
        continue;
      const database = await findDatabase(ours.length > theirs.length ? ours : theirs);
      if (database || query.allWriters)
        writers.push({ path, database: database ?? "", container: nameOf(container), running });
    }
  }
  return writers;
}

/** Throws while a container of Docker can write to the folder. */
export async function requireNoWriter(docker: Docker, folder: string): Promise<void> {
  const volumes = await listVolumes(docker);
  const writer = (await docker.containers()).find(
    (each) =>
      isRunning(each.State) && writtenPaths(each, volumes).some((path) => isWithin(resolved(folder), path)),
  );
  if (writer)
    throw permanentError(`Docker's container ${nameOf(writer)} on ${hostname()} still writes to ${folder}`);
}
