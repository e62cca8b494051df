// Plans which containers hand over their writable layers. A layer is only valid on top of its original image.

import type { MigrationDraft } from "@creel/manager";
import type { DockerContainer } from "@creel/shared/gen/cluster/v1/docker.ts";
import type { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { digestOf } from "@creel/shared/image-reference";
import { DOCKER_ORIGINS, uploadedFiles } from "@creel/shared/kinds/docker";
import { hostnameSource, mountsApiSocket } from "@creel/shared/policy";

const MAX_NAMED = 3;

const filesText = ({ name, writtenFiles: files }: DockerContainer): string =>
  `the files that ${name} has written outside its volumes (${files.slice(0, MAX_NAMED).join(", ")}${files.length > MAX_NAMED ? " and more" : ""})`;

/** The replica that replaces the container, named like its tasks. */
function replicaFor({ name, mode }: ServiceSpec, slot: number, nodeId: string): string | undefined {
  if (mode?.$case === "replicated") return slot <= mode.value.replicas ? `${name}.${slot}` : undefined;
  return mode?.$case === "replicatedJob" ? `${name}.${slot > 1 ? slot - 1 : nodeId}` : `${name}.${nodeId}`;
}

/** Plans the transfer of layers from Docker to a service's replicas. */
export function planLayers(draft: MigrationDraft, spec: ServiceSpec): void {
  const { plan, lines, risks } = draft;
  const hasRun = draft.content.services.some((each) => each.spec === spec && each.hasRun);
  const image = plan.images.find(({ services }) => services.includes(spec.name));
  const keepsHostname = !hostnameSource(spec.task) && !mountsApiSocket(spec.task);
  for (const container of draft.replicasOf(spec)) {
    const { id, nodeId, imageId, layerPath, isTask, running, writtenFiles } = container;
    const planned = plan.containers.find((each) => each.id === id);
    if (!planned) continue;
    const replica = hasRun ? undefined : replicaFor(spec, planned.slot ?? 0, nodeId);
    const skipReason =
      (isTask && "Swarm deletes them when it stops the task") ||
      (!replica && "no replica takes its place") ||
      (imageId !== image?.id && "its image changes") ||
      (!layerPath && "copying them needs rsync and the overlay storage driver");
    const hostname = keepsHostname ? id.slice(0, 12) : "";
    planned.layer =
      replica && !isTask
        ? {
            replica,
            imageId,
            hostname,
            uploads: uploadedFiles(spec, container),
            path: skipReason ? "" : layerPath,
          }
        : undefined;
    if (!skipReason && running)
      lines.add(
        "keep files outside volumes, also those written at shutdown, only until a service's next update, as Docker does",
      );
    if (writtenFiles.length === 0) continue;
    if (!skipReason) lines.add(`copy ${filesText(container)}`);
    else if (!running && !replica) lines.add(`leave in Docker ${filesText(container)}`);
    else risks.add(`Creel will not have ${filesText(container)}: ${skipReason}`);
  }
}

/** Plans the transfer of layers from a stack's replicas back to Docker. */
export function planReturnOfLayers(draft: MigrationDraft): void {
  const { view, plan, lines, risks } = draft;
  const origin = view.of(DOCKER_ORIGINS).get(draft.stack)?.plan;
  const uploaded = new Set<string>();
  plan.images = origin?.images ?? [];
  for (const planned of plan.containers) {
    const { id, nodeId, slot = 0, layer: earlier } = planned;
    planned.layer = undefined;
    const container = draft.replicas.find((each) => each.id === id);
    const spec = draft.specOf(planned.service);
    const replica = spec && replicaFor(spec, slot, nodeId);
    const tasks = view.recordsOfService(view.serviceByName(spec?.name ?? "")?.id ?? "");
    const task = tasks.findLast((each) => replica === `${spec?.name}.${each.slot || each.nodeId}`);
    if (!container || !spec) continue;
    const { imageId, writtenFiles } = container;
    const path = container.layerPath || earlier?.path || "";
    const digest = plan.images.find((each) => each.id === imageId)?.digest;
    const skipReason =
      ((!digest || digest !== digestOf(spec.task.container.image)) && "its image has changed") ||
      (task?.nodeId !== nodeId && "it runs on another node") ||
      (!path && "this node cannot copy them");
    const uploads = uploadedFiles(spec, container).filter((each) => !uploaded.has(each.path));
    for (const each of uploads) uploaded.add(each.path);
    planned.layer = {
      replica: replica ?? `${spec.name}.${slot}`,
      imageId,
      uploads,
      hostname: earlier?.hostname ?? "",
      path: skipReason ? "" : path,
    };
    if (!skipReason)
      lines.add(
        "copy the files that the containers have written outside their volumes, and keep Docker's earlier layers beside them as *.replaced-TIME",
      );
    else if (task)
      (writtenFiles.length > 0 ? risks : lines).add(
        `Docker will not have the files that ${replica} has written outside its volumes, if any: ${skipReason}`,
      );
  }
  for (const path of uploaded) lines.add(`update ${path} if Creel's version differs`);
}
