// The images, secrets, configs and node labels of a migration.

import { createHash } from "node:crypto";
import { posix } from "node:path";
import type { MigratedFile, MigrationPlan } from "@creel/shared/gen/cluster/v1/docker.ts";
import type { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { withDefaultTag, withoutDigest } from "@creel/shared/image-reference";
import { hostnameOf } from "@creel/shared/node-name";
import { fitsSpec } from "../../../../orchestration/scheduler/mod.ts";
import { CONFIGS, dataOf, SECRETS } from "../../../../state/secrets-and-configs.ts";
import { acceptsTasks } from "../../../../state/store/mod.ts";
import { type MigrationDraft, megabytes, nameInDocker } from "./draft.ts";

const sha256 = (data: string | Buffer): string => createHash("sha256").update(data).digest("hex");

/** Services keep the exact image that Docker runs, since its tag may now point to a newer version. */
export function planImages(draft: MigrationDraft): void {
  const { plan } = draft;
  for (const spec of draft.specs) {
    const containers = draft.replicasOf(spec);
    const first =
      containers.find(({ imageId, running }) => imageId && running) ??
      containers.find(({ imageId }) => imageId);
    const name = withDefaultTag(withoutDigest(spec.task.container.image));
    if (!first || !plan.source.imported.includes(spec.name)) {
      if (containers[0])
        draft.risks.add(
          `${spec.name} gets a different image (${name}) than Docker runs (${withoutDigest(containers[0].image)}), which may convert its data`,
        );
      else draft.lines.add(`create service ${spec.name}, of which Docker has no container`);
      continue;
    }
    const { imageId: id, imageBytes: bytes, imageIsPulled, nodeId } = first;
    const known = plan.images.find((each) => each.id === id && each.name === name && each.nodeId === nodeId);
    if (known) known.services.push(spec.name);
    else
      plan.images.push({
        nodeId,
        id,
        name,
        bytes,
        isLocal: !imageIsPulled,
        services: [spec.name],
        digest: "",
      });
    draft.lines.add(`copy image ${name} on ${draft.hostname(nodeId)} (${megabytes(bytes)})`);
  }
}

/** External secrets and configs are copied. The others come from the user's files, and are compared. */
export function planFiles(draft: MigrationDraft): void {
  for (const spec of draft.specs)
    for (const kind of ["secret", "config"] as const)
      for (const { name, file } of spec.task.container[`${kind}s`])
        planFile(draft, spec, kind, name, file?.name ?? "");
}

function planFile(
  draft: MigrationDraft,
  spec: ServiceSpec,
  kind: MigratedFile["kind"],
  name: string,
  target: string,
): void {
  const { view, plan, stack } = draft;
  const names = [name, nameInDocker(name, stack, plan.source)];
  const file = draft.swarm?.services
    .flatMap(({ files }) => files)
    .find((each) => each.kind === kind && names.includes(each.name));
  const task = file && draft.replicas.find(({ secrets }) => secrets[file.id]);
  const path = posix.resolve(kind === "secret" ? "/run/secrets" : "/", target);
  const theirs = file
    ? file.digest || task?.secrets[file.id]
    : draft.replicasOf(spec)[0]?.mounts.find((each) => each.target === path)?.digest;
  const stored = dataOf((kind === "secret" ? SECRETS : CONFIGS).byName(view, name));
  const ours =
    draft.content[`${kind}s`].find((each) => each.spec.name === name)?.value.split("/")[1] ??
    (stored && sha256(stored));
  if (ours) {
    if (theirs && theirs !== ours) draft.risks.add(`${kind} ${name} has a different value than in Docker`);
  } else if (!file || !theirs)
    draft.blockers.add(
      `no running task of Docker has the external ${kind} ${name}: create it with creel ${kind} create`,
    );
  else if (!plan.files.some((each) => each.kind === kind && each.name === name)) {
    plan.files.push({
      kind,
      name,
      id: file.id,
      nodeId: task?.nodeId ?? plan.swarmManagerId,
      containerId: task?.id ?? "",
    });
    draft.lines.add(`copy ${kind} ${name}`);
  }
}

/** Copies Swarm's node labels, and checks that each service can then run where its data is. */
export function planNodes(draft: MigrationDraft): void {
  const { view, plan } = draft;
  for (const { id, labels } of draft.swarm?.nodes ?? []) {
    const node = view.node(draft.nodeOfSwarm(id) ?? "");
    if (!node) continue;
    for (const [key, value] of Object.entries(labels)) {
      const ours = node.spec.labels[key];
      if (ours === undefined) {
        plan.labels.push({ nodeId: node.id, key, value });
        draft.lines.add(`add label ${key}=${value} to ${hostnameOf(node)}`);
      } else if (ours !== value)
        draft.risks.add(`${hostnameOf(node)} keeps its label ${key}=${ours}, which is ${value} in Swarm`);
    }
  }
  for (const { name, nodeId, users } of plan.volumes) {
    const node = view.node(nodeId);
    if (!node) continue;
    const labelled = {
      ...node,
      spec: { ...node.spec, labels: { ...labelsFor(plan, nodeId), ...node.spec.labels } },
    };
    for (const spec of draft.specs.filter((each) => users.some((user) => user.split(".")[0] === each.name)))
      if (!acceptsTasks(node) || !fitsSpec(spec.task, labelled))
        draft.blockers.add(
          `${spec.name} cannot run on ${hostnameOf(node)}, which has its volume ${name}: check the service's constraints and the node's availability`,
        );
  }
}

/** The labels that the plan adds to a node. */
export function labelsFor({ labels }: MigrationPlan, nodeId: string): Record<string, string> {
  return Object.fromEntries(
    labels.filter((each) => each.nodeId === nodeId).map(({ key, value }) => [key, value]),
  );
}
