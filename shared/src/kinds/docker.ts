import type { Feature } from "../features.ts";
import {
  DockerOrigin,
  type MigratedStack,
  type Migration,
  SecondWriter,
} from "../gen/creel/cluster/v1/docker.ts";
import { defineKind, type Kind } from "../kind.ts";

/** For each stack that came from Docker, how its containers were. */
export const DOCKER_ORIGINS: Kind<DockerOrigin> = defineKind("docker-origin", DockerOrigin);
/** Docker's containers that write to the databases of services. */
export const SECOND_WRITERS: Kind<SecondWriter> = defineKind("second-writer", SecondWriter);

/** Nodes that look at the dockerd beside them. */
export const MIGRATING: Feature = { what: "a migration from or to Docker", level: 4, everywhere: true };

/** Migrations of several stacks, with their proxy and the check of their sites. */
export const MIGRATING_GROUPS: Feature = {
  what: "a migration of connected projects",
  level: 5,
  everywhere: true,
};

/** The networks that Docker creates itself. */
export const PREDEFINED_NETWORKS: string[] = ["bridge", "host", "none", "ingress", "docker_gwbridge"];

/** All stacks of a migration. The first is the subject of its procedure. */
export function stacksOf(subject: string, { plan, deploymentId, connected }: Migration): MigratedStack[] {
  return [{ stack: subject, plan, deploymentId }, ...connected];
}
