// Takes a read-only inventory of a project's Docker containers and volumes on this node.

import { readdir } from "node:fs/promises";
import { join } from "node:path";
import {
  DockerContainer,
  type DockerQuery,
  DockerSurvey,
  type DockerVolume,
} from "@creel/shared/gen/cluster/v1/docker.ts";
import { isSystemPath } from "@creel/shared/mount-kinds";
import { treeDigest } from "@creel/shared/tree-digest";
import { fingerprintOf } from "../stacks/path-content.ts";
import { diskUsage } from "../volumes/changes.ts";
import { usableDiskBytes } from "../volumes/disk-space.ts";
import type { StepContext } from "../volumes/environment.ts";
import { resolved } from "../volumes/folders.ts";
import { type Docker, type DockerInfo, isRunning, type ListedContainer } from "./client.ts";
import { composeFiles } from "./compose-files.ts";
import { connectedProjects, isReplicaOf } from "./connections.ts";
import { readSmallFile, sha256 } from "./files.ts";
import { isAnonymous, secretsFolder, surveySwarm } from "./swarm.ts";
import { databaseWriters, type ListedVolume, listVolumes, nameOf, pathOf } from "./writers.ts";
import { surveyLayer } from "./written-files.ts";

interface InspectedImage {
  Size: number;
  RepoDigests: string[] | null;
  Config: { Env?: string[] | null; Volumes?: Record<string, unknown> | null } | null;
}

/** Containers are listed newest first. */
export async function survey(
  context: StepContext,
  docker: Docker,
  query: DockerQuery,
): Promise<DockerSurvey> {
  const [all, volumes] = await Promise.all([docker.containers(), listVolumes(docker)]);
  const listed = all.filter((each) => !isReplicaOf(each, query.together));
  // the migration plan also uses the ports and volumes in the node's description
  if (query.details) context.describeNode();
  const info = query.details ? await docker.get<DockerInfo>("/info") : undefined;
  const containers: DockerContainer[] = [];
  for (const each of listed) {
    const replica = replicaOf(each, query.project);
    if (!replica && !(info && isRunning(each.State))) continue;
    const container = describe(each, volumes, replica);
    for (const mount of replica ? container.mounts : [])
      mount.hasContent = Boolean(await fingerprintOf(mount.path));
    containers.push(replica && info ? await withDetails(context, docker, info, container) : container);
  }
  const used = containers.flatMap(({ service, mounts }) =>
    service ? mounts.map(({ volume }) => volume) : [],
  );
  const found: DockerVolume[] = [];
  for (const name of new Set([...used, ...query.volumes])) {
    const volume = volumes.get(name);
    if (!volume) continue;
    const path = volume.Driver === "local" && !volume.Options?.device ? volume.Mountpoint : "";
    const hasContent = Boolean(path && (await fingerprintOf(path)));
    const bytes = info && hasContent ? await diskUsage(context, path) : 0;
    found.push({ name, path, hasContent, bytes, anonymous: isAnonymous(name) });
  }
  return DockerSurvey.fromPartial({
    containers,
    volumes: found,
    compose: await composeFiles(
      listed.filter((each) => replicaOf(each, query.project)),
      query,
    ),
    writers: await databaseWriters(docker, listed, volumes, query),
    sockets: query.mountedPaths.filter((path) => resolved(path) === docker.socket),
    ownSocket: context.sockets?.own,
    connected: connectedProjects(all, query.project),
    rootDir: info?.DockerRootDir,
    hostGateway: info && (await hostGateway(docker)),
    swarmNodeId: info?.Swarm.NodeID,
    swarm: info?.Swarm.ControlAvailable ? await surveySwarm(docker, query.project) : undefined,
    remapsUsers: info?.SecurityOptions?.some((option) => /^name=(userns|rootless)/.test(option)),
    spareBytes: Math.floor(usableDiskBytes(context.dir)),
  });
}

/** After its first start, Docker reports only the subnet. */
async function hostGateway(docker: Docker): Promise<string | undefined> {
  type Network = { IPAM: { Config: { Subnet?: string; Gateway?: string }[] | null } };
  const [config] = (await docker.inspect<Network>("/networks/bridge"))?.IPAM.Config ?? [];
  return config?.Gateway ?? config?.Subnet?.replace(/0\/\d+$/, "1");
}

type Replica = Pick<DockerContainer, "service" | "slot" | "isTask">;

function replicaOf(container: ListedContainer, project: string): Replica | undefined {
  const label = (name: string): string => container.Labels?.[`com.docker.${name}`] ?? "";
  if (!isReplicaOf(container, [project])) return undefined;
  if (!label("swarm.task.id"))
    return {
      service: label("compose.service"),
      slot: Number(label("compose.container-number")) || 1,
      isTask: false,
    };
  const slot = Number(label("swarm.task.name").split(".").at(-2)) || 0;
  return { service: label("swarm.service.name").replace(`${project}_`, ""), slot, isTask: true };
}

function describe(
  container: ListedContainer,
  volumes: Map<string, ListedVolume>,
  replica?: Replica,
): DockerContainer {
  const { Id, State, Mounts, Ports, NetworkSettings } = container;
  return DockerContainer.fromPartial({
    ...replica,
    id: Id,
    name: nameOf(container),
    running: isRunning(State),
    mounts: Mounts?.filter(({ Type }) => Type === "bind" || Type === "volume")
      .map((mount) => ({
        target: mount.Destination,
        volume: mount.Name,
        path: pathOf(mount, volumes),
        writable: mount.RW,
      }))
      .sort((a, b) => a.target.localeCompare(b.target)),
    ports: [
      ...new Set(Ports?.flatMap(({ PublicPort, Type }) => (PublicPort ? `${PublicPort}/${Type}` : []))),
    ],
    networks: Object.keys(NetworkSettings?.Networks ?? {}),
  });
}

async function withDetails(
  context: StepContext,
  docker: Docker,
  info: DockerInfo,
  container: DockerContainer,
): Promise<DockerContainer> {
  const inspected = await docker.container(container.id);
  if (!inspected) return container;
  const { Config, HostConfig, Image } = inspected;
  const image = await docker.inspect<InspectedImage>(`/images/${Image}/json`);
  for (const mount of container.mounts)
    if (!mount.volume && !isSystemPath(mount.path) && (!mount.writable || (await readSmallFile(mount.path))))
      mount.digest = treeDigest(mount.path) ?? "";
  const folder = secretsFolder(info, container.id);
  // only a running task with secrets has the folder
  for (const id of await readdir(folder).catch(() => []))
    container.secrets[id] = sha256((await readSmallFile(join(folder, id))) ?? "");
  const { Name, MaximumRetryCount } = HostConfig.RestartPolicy;
  return {
    ...container,
    ...(await surveyLayer(context, docker, inspected)),
    inspect: JSON.stringify(inspected),
    imageConfig: JSON.stringify(image?.Config ?? {}),
    restart: MaximumRetryCount ? `${Name}:${MaximumRetryCount}` : Name || "no",
    image: Config.Image,
    imageId: image ? Image : "",
    imageBytes: image?.Size ?? 0,
    imageIsPulled: Boolean(image?.RepoDigests?.length),
    imageVolumes: Object.keys(image?.Config?.Volumes ?? {}),
  };
}
