import { CreelError, invalid, isNonEmpty } from "@creel/shared";
import type { AdoptVolume } from "@creel/shared/gen/cluster/v1/control.ts";
import type { Node, ServiceSpec, VolumeCopy } from "@creel/shared/gen/cluster/v1/objects.ts";
import { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { hostnameOf } from "@creel/shared/node-name";
import { placeOn } from "@creel/shared/places";
import { isTemplate, policyOf } from "@creel/shared/policy";
import { isFolder } from "@creel/shared/volume-mounts";
import type { Proposal, RequestContext } from "../../../control/proposal.ts";
import { volumesPerNode } from "../../../orchestration/scheduler/mod.ts";
import { volumesOfAllReplicas } from "../../../state/feature-state/compose-services.ts";
import { replicasIn } from "../../../state/feature-state/scaling-rule.ts";
import {
  createdOn,
  forgetCopies,
  hasUnreportedVolumes,
  Locations,
  newCopy,
  nodePathsOf,
  putVolume,
  stateOf,
} from "../../../state/locations/mod.ts";
import { servicesWriting } from "../../../state/locations/places.ts";
import { isDown, isReady, occupiesNode, type StoreView } from "../../../state/store/mod.ts";
import { servicesMounting } from "../../volume-inventory/instances.ts";
import { requireIdle } from "../../volume-inventory/operations.ts";
import { keepReplaced } from "../kept-copies/record.ts";

/**
 * Declares a node's volume to be the authoritative copy, even if it is empty. It replaces the copies that are missing or on
 * down nodes or, if there are none, all other copies. Those that still exist become kept copies.
 */
export function adoptVolume({ name, nodeId }: AdoptVolume, { view }: RequestContext): Proposal {
  const node = view.requireNode(nodeId);
  requireIdle(view, name);
  const isRecordedByNode = isFolder(name) || placeOn(node, name) !== undefined;
  if (isRecordedByNode && !isReady(node)) throw invalid(`${hostnameOf(node)} is not connected`);
  if (isFolder(name)) return adoptDirectory(view, name, node);
  const locations = Locations.of(view);
  const copies = locations.copiesOf(name);
  if (copies.length === 0 && locations.servicesOf(name).length === 0 && createdOn(node, name) === undefined)
    throw new CreelError("no_such_volume", { name });
  const unusable = copies.filter((c) => stateOf(view, name, c) !== "present" || isDown(view.node(c.nodeId)));
  const isHere = (copy: VolumeCopy) => copy.nodeId === nodeId;
  const replaced = [unusable.filter(isHere), unusable].find(isNonEmpty) ?? copies;
  const losesCopy = (id: string) =>
    id !== nodeId && !isDown(view.node(id)) && replaced.some((copy) => copy.nodeId === id);
  const user = locations.tasksOf(name).find((task) => occupiesNode(task) && losesCopy(task.nodeId));
  if (user) {
    const where = hostnames([view.node(user.nodeId)!]);
    const message = `volume ${name} is in use by service ${user.group.serviceName} on ${where}: stop it first, with creel service scale ${user.group.serviceName}=0`;
    throw new CreelError("volume_in_use", { message });
  }
  const merged = copies.filter((copy) => replaced.includes(copy) || isHere(copy));
  // without their services' ids, since no service has used this copy yet
  const users = Object.fromEntries(
    merged.flatMap((copy) => Object.keys(copy.users)).map((each) => [each, ""]),
  );
  const adopted = { ...newCopy(node), settled: true, users };
  return {
    actions: [
      putVolume(name, [...copies.filter((copy) => !merged.includes(copy)), adopted]),
      ...keepReplaced(
        view,
        name,
        replaced.filter((copy) => !isHere(copy)),
        view.time,
      ),
    ],
    id: name,
    warnings: [],
  };
}

/** Ends the records of an unused volume on nodes that were removed, so that the next service starts with an empty one. */
export function forgetLostVolume(name: string, { view }: RequestContext): Proposal {
  requireIdle(view, name);
  const [user] = servicesMounting(view, name);
  if (user) {
    const message = `volume ${name} is in use by service ${user.spec.name}: remove that first, or run creel volume adopt ${name} NODE`;
    throw new CreelError("volume_in_use", { message });
  }
  const actions = forgetCopies(view, (each, { nodeId }) => each === name && !view.node(nodeId));
  return { actions, id: name, warnings: [] };
}

/** Only checks the request, since a directory's disk is recorded by its node. */
function adoptDirectory(view: StoreView, path: string, node: Node): Proposal {
  const services = servicesWriting(view, path);
  if (!placeOn(node, path)) {
    if (services.length === 0) throw invalid(`no service writes to ${path}`);
    for (const { nodePath, users, path: inFile } of services.flatMap((service) => nodePathsOf(view, service)))
      if (nodePath === path && !Object.values(users).includes(node.id))
        throw invalid(
          `its stack has ${path} on another node: to move it, run creel up --reset-path ${inFile}`,
        );
  }
  return { actions: [], id: path, warnings: [] };
}

/** Warnings about a spec's volumes, except those that already applied to the `existing` spec. */
export function volumeWarnings(
  spec: ServiceSpec,
  existing: ServiceSpec | undefined,
  view: StoreView,
): string[] {
  const before = existing ? sharingWarnings(existing, view) : [];
  const known = policyOf(existing).data.volumes.map(({ source }) => source);
  const added = policyOf(spec).data.volumes.filter(
    ({ source }) => !isTemplate(source) && !known.includes(source),
  );
  return [
    ...sharingWarnings(spec, view).filter((warning) => !before.includes(warning)),
    ...(existing && replicasIn(spec) > replicasIn(existing) ? emptyVolumeWarnings(spec, view) : []),
    ...(replicasIn(spec) === 1 ? added.flatMap(({ source }) => ambiguityWarning(source, view) ?? []) : []),
  ];
}

function emptyVolumeWarnings(spec: ServiceSpec, view: StoreView): string[] {
  return volumesPerNode(view, Service.fromPartial({ spec })).flatMap((name) => {
    const having = new Set(
      Locations.of(view)
        .copiesOf(name)
        .map(({ nodeId }) => nodeId),
    );
    const nodes = view.nodes().filter(({ id }) => having.has(id));
    return nodes.length === 0 || nodes.length === view.nodes().length
      ? []
      : `service ${spec.name}: the data of volume ${name} is on ${hostnames(nodes)}, and new replicas on other nodes start with an empty one: to share the data, add a constraint such as node.hostname==${hostnames(nodes.slice(0, 1))}`;
  });
}

/** Warns if the spec lets two tasks write to one volume at the same time. */
function sharingWarnings(spec: ServiceSpec, view: StoreView): string[] {
  if (spec.task?.members) return [];
  const { copies, data } = policyOf(spec);
  const written = data.volumes.filter(({ readOnly }) => !readOnly);
  const isStartFirst = copies.wantsStartFirst || copies.rollsBackStartFirst;
  const isOnePerNode = spec.task?.placement?.maxReplicas === 1;
  const isShared = volumesOfAllReplicas(view, { spec }).length > 0;
  const placement = isShared ? "all replicas run on that node" : "replicas on other nodes see different data";
  const warnings: string[] = [];
  for (const { source } of written) {
    if (isStartFirst)
      warnings.push(
        `service ${spec.name}: with the order start-first, the old and the new task write to volume ${source} at the same time, which corrupts a database: use stop-first for databases`,
      );
    if (replicasIn(spec) > 1 && !isTemplate(source) && !isOnePerNode)
      warnings.push(
        `service ${spec.name}: replicas on one node write to volume ${source} at the same time, which corrupts a database, and ${placement}: unless they are meant to share it, name it ${source}-{{.Task.Slot}}`,
      );
  }
  return warnings;
}

/** Warns if an unrecorded volume may resolve to the wrong node's data. */
function ambiguityWarning(name: string, view: StoreView): string | undefined {
  if (Locations.of(view).copiesOf(name).length > 0) return undefined;
  const having = view.nodes().filter((node) => createdOn(node, name) !== undefined);
  const choose = `if its data is on another node, scale the service to 0 and run creel volume adopt ${name} NODE`;
  if (having.length > 1)
    return `volume ${name} exists on ${hostnames(having)}, and the task takes the oldest: ${choose}`;
  const crowded = having.length === 0 ? view.nodes().filter(hasUnreportedVolumes) : [];
  return crowded.length === 0
    ? undefined
    : `volume ${name} starts empty, but nodes with too many volumes to report all (${hostnames(crowded)}) may have it: ${choose}`;
}

function hostnames(nodes: Node[]): string {
  return nodes.map(hostnameOf).join(", ");
}
