import type { Feature } from "../features.ts";
import { DockerOrigin, SecondWriter } from "../gen/creel/cluster/v1/docker.ts";
import { defineKind, type Kind } from "../kind.ts";

/** For each stack that came from Docker, how its containers were. */
export const DOCKER_ORIGINS: Kind<DockerOrigin> = defineKind("docker-origin", DockerOrigin);
/** Docker's containers that write to the databases of services. */
export const SECOND_WRITERS: Kind<SecondWriter> = defineKind("second-writer", SecondWriter);

/** Nodes that look at the dockerd beside them. */
export const MIGRATING: Feature = { what: "a migration from or to Docker", level: 4, everywhere: true };
