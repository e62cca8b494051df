// Reads, stops and starts the services of a Swarm stack.

import { join } from "node:path";
import { CreelError } from "@creel/shared";
import {
  type DockerResult,
  DockerSwarm,
  type MigratedContainer,
  type MigratedFile,
  SwarmService,
} from "@creel/shared/gen/cluster/v1/docker.ts";
import { STACK_LABEL } from "@creel/shared/stack";
import { permanentError } from "../volumes/environment.ts";
import type { Docker, DockerInfo } from "./client.ts";
import { readSmallFile, sha256 } from "./files.ts";

/** Stops a global service, which cannot be scaled to 0: no node satisfies this constraint. */
const UNSATISFIABLE_CONSTRAINT = "node.id==moved-to-creel";

interface Service {
  ID: string;
  Version: { Index: number };
  Endpoint?: { Ports?: { PublishedPort?: number; Protocol: string }[] };
  Spec: {
    Name: string;
    Mode: { Replicated?: { Replicas: number }; Global?: object };
    TaskTemplate: {
      Placement?: { Constraints?: string[] };
      ContainerSpec: {
        Mounts?: { Type: string; Source?: string; Target: string }[];
        Secrets?: { SecretID: string; SecretName: string }[];
        Configs?: { ConfigID: string; ConfigName: string }[];
      };
    };
  };
}

interface Node {
  ID: string;
  Description: { Hostname?: string };
  Spec: { Labels?: Record<string, string> };
}

/** Docker names anonymous volumes by 32 random bytes. Only recent versions also label them. */
export const isAnonymous = (volume: string): boolean => /^[\da-f]{64}$/.test(volume);

/** Where dockerd keeps the secrets of a running task. Swarm's API never returns their values. */
export const secretsFolder = ({ DockerRootDir }: DockerInfo, containerId: string): string =>
  join(DockerRootDir, "containers", containerId, "mounts/secrets");

const filtered = (path: string, filters: object): string =>
  `${path}?filters=${encodeURIComponent(JSON.stringify(filters))}`;

/** The stack's services, without its jobs, and all nodes. */
export async function surveySwarm(docker: Docker, stack: string): Promise<DockerSwarm> {
  const services: SwarmService[] = [];
  for (const { ID, Spec, Endpoint } of await docker.get<Service[]>(
    filtered("/services", { label: [`${STACK_LABEL}=${stack}`] }),
  )) {
    if (!Spec.Mode.Replicated && !Spec.Mode.Global) continue;
    const tasks = await docker.get<{ NodeID?: string }[]>(
      filtered("/tasks", { service: [ID], "desired-state": ["running"] }),
    );
    const { Secrets = [], Configs = [] } = Spec.TaskTemplate.ContainerSpec;
    const service = SwarmService.fromPartial({
      id: ID,
      service: Spec.Name.replace(`${stack}_`, ""),
      replicas: Spec.Mode.Replicated?.Replicas,
      ports: Endpoint?.Ports?.flatMap(({ PublishedPort, Protocol }) =>
        PublishedPort ? `${PublishedPort}/${Protocol}` : [],
      ),
      files: Secrets.map(({ SecretID, SecretName }) => ({ kind: "secret", id: SecretID, name: SecretName })),
      nodeIds: [...new Set(tasks.flatMap(({ NodeID }) => NodeID ?? []))],
    });
    for (const { ConfigID: id, ConfigName: name } of Configs)
      service.files.push({ kind: "config", id, name, digest: sha256((await readConfig(docker, id)).data) });
    services.push(service);
  }
  const nodes = await docker.get<Node[]>("/nodes");
  return DockerSwarm.fromPartial({
    services,
    nodes: nodes.map(({ ID, Description, Spec }) => ({
      id: ID,
      hostname: Description.Hostname,
      labels: Spec.Labels,
    })),
  });
}

async function readConfig(docker: Docker, id: string): Promise<Pick<DockerResult, "data" | "templating">> {
  const { Spec } = await docker.get<{ Spec: { Data: string; Templating?: { Name?: string } } }>(
    `/configs/${id}`,
  );
  return { data: Buffer.from(Spec.Data, "base64"), templating: Spec.Templating?.Name ?? "" };
}

/** The value of a secret or config. */
export async function readSwarmFile(
  docker: Docker,
  { kind, id, name, containerId }: MigratedFile,
): Promise<Partial<DockerResult>> {
  if (kind === "config") return await readConfig(docker, id);
  const data = await readSmallFile(join(secretsFolder(await docker.get("/info"), containerId), id));
  if (!data) throw permanentError(`the task with secret ${name} has stopped`);
  return { data };
}

/** Creates a never-started container that references a task's anonymous volumes, so that Swarm does not remove them with it. */
export async function holdVolumes(docker: Docker, { id, name }: MigratedContainer): Promise<void> {
  const task = await docker.container(id);
  const volumes = task?.Mounts?.filter(({ Name = "" }) => isAnonymous(Name)) ?? [];
  const digest = sha256(
    volumes
      .map(({ Name }) => Name)
      .sort()
      .join(),
  ).slice(0, 12);
  const holder = `creel-keeps-${name.split(".")[0]}-${digest}`;
  if (volumes.length === 0 || (await docker.container(holder))) return;
  await docker.post(`/containers/create?name=${holder}`, {
    Image: task?.Image,
    Entrypoint: ["/not-to-be-started"],
    HostConfig: {
      NetworkMode: "none",
      Binds: volumes.map(({ Name, Destination }) => `${Name}:${Destination}:ro,nocopy`),
    },
  });
}

/** Stops all tasks of a service, or starts them again where their data is. */
export async function setSwarmServiceRunning(
  docker: Docker,
  service: SwarmService,
  shouldRun: boolean,
): Promise<void> {
  const { Spec, Version } = await docker.get<Service>(`/services/${service.id}`);
  const { Mode, TaskTemplate: task } = Spec;
  const before = JSON.stringify(Spec);
  const constrain = (added: string[]): void => {
    const kept = task.Placement?.Constraints?.filter((each) => each !== UNSATISFIABLE_CONSTRAINT) ?? [];
    task.Placement = { ...task.Placement, Constraints: [...new Set([...kept, ...added])] };
  };
  const isStopped = Mode.Replicated
    ? Mode.Replicated.Replicas === 0
    : task.Placement?.Constraints?.includes(UNSATISFIABLE_CONSTRAINT);
  if (shouldRun && !isStopped) return;
  if (Mode.Replicated) Mode.Replicated.Replicas = shouldRun ? (service.replicas ?? 1) : 0;
  else constrain(shouldRun ? [] : [UNSATISFIABLE_CONSTRAINT]);
  if (shouldRun && service.pinnedNodeId) constrain([`node.id==${service.pinnedNodeId}`]);
  for (const [Target, Source] of shouldRun ? Object.entries(service.volumes) : []) {
    const others = task.ContainerSpec.Mounts?.filter((mount) => mount.Target !== Target) ?? [];
    task.ContainerSpec.Mounts = [...others, { Type: "volume", Source, Target }];
  }
  if (JSON.stringify(Spec) !== before)
    await docker.post(`/services/${service.id}/update?version=${Version.Index}`, Spec);
}

/** Throws until the service has a running task for each node that it ran on. One whose health check is pending counts. */
export async function requireRunning(docker: Docker, { id, nodeIds }: SwarmService): Promise<void> {
  const tasks = await docker.get<{ Status: { State: string; Err?: string } }[]>(
    filtered("/tasks", { service: [id], "desired-state": ["running"] }),
  );
  if (tasks.filter(({ Status }) => ["starting", "running"].includes(Status.State)).length < nodeIds.length)
    throw new CreelError("conflict", {
      message: tasks.find(({ Status }) => Status.Err)?.Status.Err ?? "its tasks are not running",
    });
}
