// Matches Docker's volumes and bind mounts with those of the services: by service and mount point, or else by the volume's name.

import { posix } from "node:path";
import { isWithin } from "@creel/shared/data-files";
import type { DockerVolume } from "@creel/shared/gen/cluster/v1/docker.ts";
import { type DockerMount, MigratedVolume } from "@creel/shared/gen/cluster/v1/docker.ts";
import { NodeDescription, Service, type ServiceSpec, Task } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Mount } from "@creel/shared/gen/engine/v1/container.ts";
import { DOCKER_ORIGINS } from "@creel/shared/kinds/docker";
import { classifyPath } from "@creel/shared/mount-kinds";
import { hostnameOf } from "@creel/shared/node-name";
import { isTemplate, policyOf } from "@creel/shared/policy";
import { expandName } from "@creel/shared/task-template";
import { EPHEMERAL_PATH, hostPathOf, PATH_LABEL } from "@creel/shared/volume-mounts";
import { createdOn, existsOnAnyNode, Locations, replacementOf } from "../../../../state/locations/mod.ts";
import { isJob, isPerNode } from "../../../../state/store/mod.ts";
import { type MigrationDraft, megabytes, type NodeContainer, nameInDocker } from "./draft.ts";

const MAX_SLOTS = 1_000;

/** One of Creel's replicas, with the container whose data it gets. */
interface Successor {
  user: string;
  slot: number;
  container: NodeContainer | undefined;
}

const slotsOf = ({ mode }: ServiceSpec): number[] =>
  Array.from(
    { length: Math.min((mode?.$case === "replicated" && mode.value.replicas) || 1, MAX_SLOTS) },
    (_, i) => i + 1,
  );

function volumeName({ name, labels }: ServiceSpec, { source }: Mount, slot: number): string {
  const task = Task.fromPartial({ serviceName: name, serviceLabels: labels, slot });
  return isTemplate(source)
    ? expandName(source, { task, nodeId: "", node: NodeDescription.fromPartial({}) }, "mount source")
    : source;
}

/** The names of all volumes with the services' data. */
export function volumeNames(specs: ServiceSpec[]): string[] {
  const namesOf = (spec: ServiceSpec): string[] =>
    policyOf(spec).data.volumes.flatMap((mount) =>
      slotsOf(spec).map((slot) => volumeName(spec, mount, slot)),
    );
  return [...new Set(specs.flatMap(namesOf))];
}

/** A container's slot in Creel. Docker's numbers may have gaps, and running containers come first. */
export function slotOf(draft: MigrationDraft, { id, service, slot }: NodeContainer): number {
  const { view, stack, replicas } = draft;
  const own = replicas.filter((each) => each.service === service);
  const running = own.filter((each) => each.running);
  const origin = running.length === 0 ? view.of(DOCKER_ORIGINS).get(stack) : undefined;
  const earlier = origin?.returned ? undefined : origin?.plan?.containers.find((each) => each.id === id);
  const isRenumbered = origin?.plan?.containers.some(({ layer }) => layer);
  if (slot === 0 || (earlier && isRenumbered)) return earlier?.slot ?? 0;
  const first = running.length > 0 ? running : own;
  const spec = draft.specOf(service);
  const inPlace = first
    .slice(0, spec && slotsOf(spec).length)
    .map((_, i) => first.find((each) => each.slot === i + 1));
  const spare = [...new Set([...first, ...own])].filter((each) => !inPlace.includes(each));
  return [...inPlace.map((each) => each ?? spare.shift()), ...spare].findIndex((each) => each?.id === id) + 1;
}

function successorsOf(draft: MigrationDraft, spec: ServiceSpec): Successor[] {
  const [containers, service, slots] = [draft.replicasOf(spec), Service.fromPartial({ spec }), slotsOf(spec)];
  if (isPerNode(service))
    return (containers.length > 0 ? containers : [undefined]).map((container) => ({
      user: `${spec.name}.*`,
      slot: 0,
      container,
    }));
  return slots.map((slot) => ({
    user: isJob(service) ? spec.name : `${spec.name}.${slot}`,
    slot,
    container:
      containers.find((each) => slotOf(draft, each) === slot) ??
      containers.filter((each) => each.slot === 0)[slot - 1],
  }));
}

const mountAt = (container: NodeContainer | undefined, { target }: Mount): DockerMount | undefined =>
  container?.mounts.find((each) => posix.resolve(each.target) === posix.resolve(target));

/** Fills the plan's volumes and folders. */
export function matchData(draft: MigrationDraft): void {
  const unmatched: Pick<MigratedVolume, "name" | "labels" | "users">[] = [];
  for (const spec of draft.specs)
    for (const { user, slot, container } of successorsOf(draft, spec))
      for (const mount of spec.task.container.mounts) {
        const [theirs, nodeId = ""] = [mountAt(container, mount), container?.nodeId];
        if (theirs && hostPathOf(mount) === theirs.path && !classifyPath(theirs.path).isProtected)
          add(draft, draft.plan.folders, { nodeId, name: theirs.path, path: theirs.path, users: [user] });
        if (!policyOf(spec).data.volumes.includes(mount) || PATH_LABEL in mount.volumeLabels) continue;
        const ours = { name: volumeName(spec, mount, slot), labels: mount.volumeLabels, users: [user] };
        const volume = theirs && (draft.volumeOn(nodeId, theirs.volume) ?? { path: theirs.path, bytes: 0 });
        if (volume) addVolume(draft, { ...ours, nodeId }, volume);
        else unmatched.push(ours);
      }
  for (const ours of unmatched) {
    if (draft.plan.volumes.some(({ name }) => name === ours.name)) continue;
    const all = [...draft.surveys.byNode.keys()].flatMap((nodeId) => {
      const volume =
        draft.volumeOn(nodeId, nameInDocker(ours.name, draft.stack, draft.plan.source)) ??
        draft.volumeOn(nodeId, ours.name);
      const running = draft.replicas.filter((each) => each.nodeId === nodeId && each.running);
      const isUsed = running.some(({ mounts }) => mounts.some((mount) => mount.volume === volume?.name));
      return volume ? { nodeId, volume, rank: 2 * Number(isUsed) + Number(volume.hasContent) } : [];
    });
    const [best, next] = all.sort((a, b) => b.rank - a.rank);
    if (best?.rank && best.rank === next?.rank)
      draft.blockers.add(
        `Docker has volume ${ours.name} on several nodes: start its service in Docker, so that Creel can tell which copy is current`,
      );
    else if (best) addVolume(draft, { ...ours, nodeId: best.nodeId }, best.volume);
  }
}

function addVolume(
  draft: MigrationDraft,
  ours: Partial<MigratedVolume> & { name: string },
  { path, bytes }: Pick<DockerVolume, "path" | "bytes">,
): void {
  if (path !== "") add(draft, draft.plan.volumes, { ...ours, path, bytes });
  else if (
    !draft.view.nodes().some(({ description }) => description?.volumeFacts?.withDriver.includes(ours.name))
  )
    draft.blockers.add(
      `a driver or device has the data of Docker's volume ${ours.name}: give it the same driver and driver_opts in the compose file, or with creel volume create`,
    );
}

function add(draft: MigrationDraft, list: MigratedVolume[], fields: Partial<MigratedVolume>): void {
  const added = MigratedVolume.fromPartial(fields);
  const known = list.find(({ name, nodeId }) => name === added.name && nodeId === added.nodeId);
  if (!known) list.push(added);
  else if (known.path === added.path) known.users = [...new Set([...known.users, ...added.users])];
  else draft.blockers.add(`volume ${added.name} would need the data of both ${known.path} and ${added.path}`);
}

/** Reports data that would be left behind, overwritten or written to by other containers. */
export function checkData(draft: MigrationDraft): void {
  const { plan, view, lines, risks, blockers } = draft;
  for (const volume of plan.volumes) {
    const { name, nodeId, path, bytes } = volume;
    const theirs = draft.surveys.byNode.get(nodeId)?.volumes.find((each) => each.path === path);
    const from = theirs?.anonymous ? "an anonymous volume" : (theirs?.name ?? path);
    lines.add(
      `copy volume ${name} on ${draft.hostname(nodeId)}${from === name ? "" : ` from ${from}`}${theirs ? ` (${megabytes(bytes)})` : ""}`,
    );
    checkReplaced(draft, volume);
    checkOtherUsers(draft, volume);
  }
  for (const { path, nodeId } of plan.folders) lines.add(`keep using ${path} on ${draft.hostname(nodeId)}`);
  for (const name of volumeNames(draft.specs)) {
    if (plan.volumes.some((each) => each.name === name) || existsOnAnyNode(view, name)) continue;
    if (plan.source.externalVolumes.includes(name))
      blockers.add(`neither Docker nor Creel has the external volume ${name}`);
    else lines.add(`create volume ${name}, for which Docker has no data`);
  }
  const jobs = draft.content.services.filter(isJob).map(({ spec }) => plan.source.services[spec.name]);
  const taken = [...plan.volumes, ...plan.folders];
  for (const { service, name, nodeId, mounts } of draft.replicas)
    for (const { path, target, volume, writable, hasContent } of draft.deploys(service) ? mounts : []) {
      const theirs = draft.volumeOn(nodeId, volume);
      const isData = theirs
        ? theirs.path !== "" && !(theirs.anonymous && EPHEMERAL_PATH.test(target))
        : writable && !classifyPath(path).isProtected && !isUploaded(draft, service, target);
      const isTaken = taken.some((each) => each.nodeId === nodeId && each.path === path);
      // the anonymous volumes of a job last for one run
      const isScratch = theirs?.anonymous && jobs.includes(service);
      if (isData && hasContent && !isTaken && !isScratch)
        risks.add(
          `${name} on ${draft.hostname(nodeId)} has data at ${target} (${volume || path}) that no task of Creel would get`,
        );
    }
}

/** The client compares the files that it uploads with Docker's. */
function isUploaded(draft: MigrationDraft, key: string, target: string): boolean {
  const sent = draft.specOf(key)?.task.container.sent?.files ?? [];
  return sent.some((each) => each.target === target && each.parts.length > 0);
}

function checkReplaced(draft: MigrationDraft, { name }: MigratedVolume): void {
  const { view, blockers } = draft;
  const [user] = Locations.of(view).servicesOf(name);
  if (user) blockers.add(`Creel's service ${user.spec.name} already uses a volume ${name}`);
  if (replacementOf(view, name)) blockers.add(`volume ${name} is being moved or restored`);
  for (const node of view.nodes().filter((each) => createdOn(each, name) !== undefined)) {
    const where = hostnameOf(node);
    if (view.of(DOCKER_ORIGINS).get(draft.stack)?.returned ?? draft.replicas.some(({ running }) => running))
      draft.lines.add(`set aside what Creel has in volume ${name} on ${where}`);
    else
      blockers.add(
        `Creel has a volume ${name}, which may be newer than Docker's: use it with a plain creel up, or remove it with creel volume rm --node ${where} ${name}`,
      );
  }
}

/** Reports containers outside the project that would keep using the old copy. */
export function checkOtherUsers(draft: MigrationDraft, { name, nodeId, path }: MigratedVolume): void {
  for (const other of draft.others.filter((each) => each.nodeId === nodeId))
    for (const { writable } of other.mounts.filter((each) => isWithin(path, each.path))) {
      const text = `Docker's container ${other.name} is not part of the project, and uses the data of volume ${name}`;
      if (writable) draft.blockers.add(`${text}: stop it first`);
      else draft.risks.add(`${text}: it will see no later changes`);
    }
}
