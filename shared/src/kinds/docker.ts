import { SENT_SUBPATH } from "../docker/stack.ts";
import type { DockerContainer, UploadedFile } from "../gen/creel/cluster/v1/docker.ts";
import {
  DockerOrigin,
  type MigratedStack,
  type Migration,
  SecondWriter,
} from "../gen/creel/cluster/v1/docker.ts";
import type { ServiceSpec } from "../gen/creel/cluster/v1/objects.ts";
import { defineKind, type Kind } from "./kind.ts";

/** The original container state of each stack that was migrated from Docker. */
export const DOCKER_ORIGINS: Kind<DockerOrigin> = defineKind("docker-origin", DockerOrigin);
/** Docker's containers that write to the databases of services. */
export const SECOND_WRITERS: Kind<SecondWriter> = defineKind("second-writer", SecondWriter);

/** The networks that Docker creates itself. */
export const PREDEFINED_NETWORKS: string[] = ["bridge", "host", "none", "ingress", "docker_gwbridge"];

/** All stacks of a migration. The first is the subject of its procedure. */
export function stacksOf(subject: string, { plan, deploymentId, connected }: Migration): MigratedStack[] {
  return [{ stack: subject, plan, deploymentId }, ...connected];
}

/**
 * A container's writable file mounts that the client uploads for the service. Among writable mounts, only files have a digest.
 */
export function uploadedFiles({ task }: ServiceSpec, { mounts }: DockerContainer): UploadedFile[] {
  return mounts.flatMap(({ target, path, writable, digest }) => {
    const ours = task.container.mounts.find(
      (each) => each.target === target && each.subpath === SENT_SUBPATH,
    );
    return ours && writable && digest ? { volume: ours.source, path, digest } : [];
  });
}
