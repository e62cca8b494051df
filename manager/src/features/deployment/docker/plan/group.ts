// Reconciles the plans of stacks that migrate together: shared volumes, networks, start order and disk space.

import type { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { areRelated, policyOf } from "@creel/shared/policy";
import { type MigrationDraft, megabytes } from "./draft.ts";

/** An image takes its space twice while it is unpacked. */
const IMAGE_FACTOR = 2;

/** Completes the drafts, in either direction. */
export function planGroup(drafts: MigrationDraft[]): void {
  for (const draft of drafts)
    for (const other of drafts.filter((each) => each !== draft)) {
      shareVolumes(draft, other);
      checkRenamed(draft, other);
      if (!needs(drafts, other, draft)) planDependencies(draft, other);
    }
}

/** Checks that the copies of all stacks fit on Creel's disks. Shared volumes and images count once. */
export function planSpace(drafts: MigrationDraft[]): void {
  const [first] = drafts;
  if (!first) return;
  const copies = drafts.flatMap(({ plan, replicas }) => [
    ...plan.volumes.map(({ nodeId, name, bytes }) => ({ nodeId, id: name, bytes })),
    ...plan.images.map(({ nodeId, id, bytes }) => ({ nodeId, id, bytes: IMAGE_FACTOR * bytes })),
    ...replicas.map(({ nodeId, id, layerBytes }) => ({ nodeId, id: `layer ${id}`, bytes: layerBytes })),
  ]);
  for (const [nodeId, { spareBytes }] of first.surveys.byNode) {
    const sizes = new Map(
      copies.filter((each) => each.nodeId === nodeId).map(({ id, bytes }) => [id, bytes]),
    );
    const needed = sizes.values().reduce((total, bytes) => total + bytes, 0);
    if (needed === 0) continue;
    const text = `${megabytes(needed)} of disk space on ${first.hostname(nodeId)}${drafts.length > 1 ? " for all projects" : ""}, where ${megabytes(Math.max(0, spareBytes))} are available`;
    if (needed > spareBytes) first.blockers.add(`the migration needs ${text}`);
    else first.lines.add(`use up to ${text}`);
  }
}

/** A volume that several stacks mount is copied once, for all of its users. */
function shareVolumes({ plan, blockers }: MigrationDraft, other: MigrationDraft): void {
  for (const ours of plan.volumes)
    for (const { name, path, users, labels } of other.plan.volumes) {
      if (name === ours.name && path === ours.path) {
        ours.users = [...new Set([...ours.users, ...users])];
        ours.labels = { ...labels, ...ours.labels };
      } else if (name === ours.name || path === ours.path)
        blockers.add(
          `volume ${ours.name} is ${ours.path} in Docker, but stack ${other.stack} has ${path} as volume ${name}: give shared volumes one name`,
        );
    }
}

/** Blocks renaming a project if another stack refers to one of its networks by the old name. */
function checkRenamed({ stack, plan, blockers }: MigrationDraft, other: MigrationDraft): void {
  const { project } = plan.source;
  const network = other.plan.networks.find((name) => name.startsWith(`${project}_`));
  if (network && project !== stack)
    blockers.add(`${other.stack} uses the network ${network}, so the stack must keep the name ${project}`);
}

/** Whether `draft` depends on `other`, directly or transitively. */
function needs(drafts: MigrationDraft[], draft: MigrationDraft, other: MigrationDraft): boolean {
  const direct = drafts.filter(({ stack }) => Object.values(draft.plan.needs).includes(stack));
  return direct.some((each) => each === other || needs(drafts, each, other));
}

/**
 * Compose has no `depends_on` across projects, so dependencies are inferred from hostnames that the stack itself does not
 * provide.
 */
function planDependencies(draft: MigrationDraft, other: MigrationDraft): void {
  const own = new Set(draft.specs.flatMap((spec) => namesOf(draft, spec)));
  for (const spec of draft.specs) {
    const hosts = new Set(
      policyOf(spec)
        .dependencies()
        .map(({ service }) => service),
    ).difference(own);
    for (const needed of other.specs)
      if (areRelated({ spec }, { spec: needed }) && namesOf(other, needed).some((name) => hosts.has(name))) {
        draft.plan.needs[needed.name] = other.stack;
        draft.lines.add(`start after ${needed.name}`);
      }
  }
}

function namesOf(draft: MigrationDraft, spec: ServiceSpec): string[] {
  const containers = draft.replicasOf(spec).flatMap(({ name, service }) => [name, service]);
  return [spec.name, ...containers, ...spec.task.networks.flatMap(({ aliases }) => aliases)];
}
