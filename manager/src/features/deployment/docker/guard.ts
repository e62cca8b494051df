// Detects conflicts between an ordinary deployment and Docker's containers and data on the same nodes.

import { conflict } from "@creel/shared";
import type {
  DatabaseWriter,
  DockerMount,
  DockerQuery,
  DockerSurvey,
} from "@creel/shared/gen/cluster/v1/docker.ts";
import type { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Mount } from "@creel/shared/gen/engine/v1/container.ts";
import { classifyPath } from "@creel/shared/mount-kinds";
import { hostnameOf } from "@creel/shared/node-name";
import { policyOf } from "@creel/shared/policy";
import { hostPathOf, isNamedVolume } from "@creel/shared/volume-mounts";
import { fitsSpec } from "../../../orchestration/scheduler/mod.ts";
import { existsOnAnyNode, Locations } from "../../../state/locations/mod.ts";
import { isDown, type StoreView } from "../../../state/store/mod.ts";
import type { DockerSurveys } from "./nodes.ts";

export interface DockerNotices {
  /** Warnings about Docker's data that the deployment would not get. On a terminal, `creel up` prompts for confirmation. */
  data: string[];
  warnings: string[];
}

/** The host paths in which a service may keep a database. */
export function writtenPaths(spec: ServiceSpec, mounts: Mount[] = spec.task.container.mounts): string[] {
  if (policyOf(spec).data.isSharedWithDocker) return [];
  return mounts
    .flatMap((mount) => (!mount.readOnly && hostPathOf(mount)) || [])
    .filter((path) => !classifyPath(path).isProtected);
}

/** Names a second writer, and the command that stops it. */
export function writerTexts(
  { container, path, database, running }: DatabaseWriter,
  node: string,
): [what: string, advice: string] {
  const does = running ? "can write to" : "starts again with dockerd, and then writes to";
  return [
    `Docker's container ${container} on ${node} ${does} ${database ? `the database in ${database}` : path}`,
    `to stop it permanently, run on ${node}: docker update --restart=no ${container} && docker stop ${container}. If both are meant to share the files, give the service the label creel.docker.shared=true`,
  ];
}

/** Only new mounts are checked, so routine deployments query no nodes. `creel status` monitors the existing ones. */
function newMounts(view: StoreView, { name, task }: ServiceSpec): Mount[] {
  const deployed = view.serviceByName(name)?.spec.task.container.mounts ?? [];
  return task.container.mounts.filter(
    (mount) =>
      !deployed.some(({ source, readOnly }) => source === mount.source && readOnly === mount.readOnly),
  );
}

/** Undefined if the deployment mounts nothing new. */
export function guardQuery(
  view: StoreView,
  project: string,
  specs: ServiceSpec[],
): Partial<DockerQuery> | undefined {
  const mounts = specs.flatMap((spec) => newMounts(view, spec));
  if (mounts.length === 0) return undefined;
  return {
    project,
    volumes: mounts.filter(isNamedVolume).map(({ source }) => source),
    writtenPaths: [...new Set(specs.flatMap((spec) => writtenPaths(spec, newMounts(view, spec))))],
    mountedPaths: mounts.flatMap((mount) => hostPathOf(mount) ?? []),
  };
}

/** Throws if a service would be the second writer of a database. */
export function checkDockerConflicts(
  view: StoreView,
  stack: string,
  specs: ServiceSpec[],
  { byNode, errors }: DockerSurveys,
): DockerNotices {
  const [data, warnings] = [new Set<string>(), new Set<string>()];
  for (const spec of specs) {
    const mounts = newMounts(view, spec);
    const written = writtenPaths(spec, mounts);
    for (const node of view.nodes()) {
      const [survey, error, name] = [byNode.get(node.id), errors.get(node.id), hostnameOf(node)];
      if (error && written.length > 0 && !isDown(node))
        warnings.add(
          `WARNING: ${name} could not check whether Docker writes to ${written.join(", ")}: ${error}`,
        );
      if (!survey) continue;
      for (const mount of mounts) {
        const text = dataLeftInDockerText(view, survey, spec.name.slice(stack.length + 1), mount);
        if (text)
          data.add(`WARNING: Docker on ${name} has ${text}. To take that data over: creel up --from-docker`);
      }
      if (!fitsSpec(spec.task, node)) continue;
      const writer = survey.writers.find(({ path }) => written.includes(path));
      if (writer) {
        const [what, advice] = writerTexts(writer, name);
        const message = `service ${spec.name} would be a second writer, which corrupts data: ${what}.\nMigrate the project with creel up --from-docker, or ${advice}`;
        throw conflict(message);
      }
      for (const { source } of mounts.filter((mount) => survey.sockets.includes(hostPathOf(mount) ?? "")))
        warnings.add(`WARNING: ${socketText(spec.name, source, name)}`);
    }
  }
  return { data: [...data], warnings: [...warnings] };
}

/** The warning for a service that mounts dockerd's socket. */
export function socketText(service: string, path: string, node: string): string {
  return `${service} mounts ${path}, which on ${node} is Docker's engine and shows none of Creel's containers. For Creel's API, replace the mount with use_api_socket: true`;
}

function dataLeftInDockerText(
  view: StoreView,
  { containers, volumes }: DockerSurvey,
  key: string,
  mount: Mount,
): string | undefined {
  if (!isNamedVolume(mount) || mount.volumeOptions.device !== undefined) return undefined;
  const name = mount.source.replace("{{.Task.Slot}}", "1");
  if (Locations.of(view).servicesOf(name).length > 0) return undefined;
  const isCounterpart = (each: DockerMount): boolean =>
    each.target === mount.target && each.writable && each.hasContent;
  const container = containers.find(({ service, mounts }) => service === key && mounts.some(isCounterpart));
  const theirs = container?.mounts.find(isCounterpart);
  const volume = theirs ? theirs.volume : volumes.find((each) => each.name === name && each.hasContent)?.name;
  if (volume === undefined) return undefined;
  const what = `data in ${volume ? `its volume ${volume}` : theirs?.path}`;
  if (!existsOnAnyNode(view, name)) return `${what}, and Creel's volume ${name} starts without it`;
  return container?.running ? `${what} in use, and Creel's volume ${name} may be outdated` : undefined;
}
