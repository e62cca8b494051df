// Makes a deployment use the images, replicas and bind mounts that Docker's containers have.

import { posix } from "node:path";
import type { DockerReplica } from "@creel/shared/api/docker";
import type { RecordedPath } from "@creel/shared/api/stack-records";
import { digestOf, fullName, withDefaultTag, withoutDigest } from "@creel/shared/image-reference";
import { isSystemPath } from "@creel/shared/mount-kinds";
import { treeDigest } from "@creel/shared/tree-digest";
import { roleOf } from "../../../compose/convert/jobs.ts";
import type { LoadedStack } from "../../../compose/load.ts";
import type { Model } from "../../../compose/model.ts";
import type { ClusterPaths } from "../../../compose/paths/known.ts";
import { boundPaths, MountedPath } from "../../../compose/paths/mounted.ts";
import type { ResolvedPath } from "../../../compose/paths/resolve.ts";
import { applyScale } from "../../../compose/scale.ts";

/** A Docker bind mount, with the corresponding path in the compose file. */
type Bind = DockerReplica["Binds"][number] &
  Pick<MountedPath, "path" | "shown" | "isLocal"> & { NodeIDs: string[] };

/** The images and bind mounts that a migration inherits from Docker. */
export interface Takeover {
  /** The image's `VOLUME` paths, by service key, for each service that keeps Docker's image. */
  images: Map<string, string[]>;
  binds: Bind[];
  risks: string[];
}

/** Matches the compose files with Docker's containers, and copies Docker's replica counts into the model. */
export function takeoverOf(stack: LoadedStack, replicas: DockerReplica[]): Takeover {
  const images = new Map<string, string[]>();
  for (const [key, { image }] of Object.entries(stack.model.services)) {
    const replica = replicas.find(({ Service, Image }) => Service === key && Image !== "");
    if (replica && (!image || isSameImage(image, replica.Image))) images.set(key, replica.ImageVolumes);
  }
  keepScale(stack.model, replicas);
  const binds = [...boundPaths(stack)].flatMap(
    ([path, uses]) => bindOf(new MountedPath(stack, path, uses), replicas) ?? [],
  );
  return { images, binds, risks: [] };
}

/** Ignores the digest that Swarm appends, unless `wanted` has a digest too. */
function isSameImage(wanted: string, running: string): boolean {
  if (digestOf(wanted)) return digestOf(wanted) === digestOf(running);
  return fullName(withDefaultTag(wanted)) === fullName(withDefaultTag(withoutDigest(running)));
}

/** Scales each service to its number of running containers. A fully stopped project keeps the counts of its compose file. */
function keepScale(model: Model, replicas: DockerReplica[]): void {
  if (!replicas.some(({ Running }) => Running)) return;
  for (const [key, own] of Map.groupBy(replicas, ({ Service }) => Service)) {
    const service = model.services[key];
    if (!service || service.deploy?.mode === "global" || roleOf(key, model).kind === "job") continue;
    applyScale(model, [`${key}=${own.filter(({ Running }) => Running).length}`]);
  }
}

/** Finds the Docker bind mount that corresponds to a path in the compose file. */
function bindOf({ path, shown, uses, isLocal }: MountedPath, replicas: DockerReplica[]): Bind | undefined {
  const binds = uses.flatMap(({ service, mount }) =>
    replicas
      .filter(({ Service }) => Service === service)
      .flatMap(({ NodeID, Binds }) =>
        Binds.filter(({ Target }) => posix.resolve(Target) === posix.resolve(mount.target)).map((bind) => ({
          ...bind,
          NodeID,
        })),
      ),
  );
  const [first] = binds;
  return (
    first && { ...first, path, shown, isLocal, NodeIDs: [...new Set(binds.map(({ NodeID }) => NodeID))] }
  );
}

/**
 * Places the bind mounts as if Docker's containers were the stack's last deployment. Adds a risk for each mount whose content
 * may change.
 */
export function resolveLikeDocker(
  { binds, risks }: Takeover,
  cluster: ClusterPaths,
  place: (cluster: ClusterPaths) => Map<string, ResolvedPath>,
): Map<string, ResolvedPath> {
  const kept = binds.filter(
    ({ isLocal, path, Source }) => isLocal || (Source === path && !isSystemPath(path)),
  );
  const Paths: RecordedPath[] = [
    ...cluster.Memory.Paths.filter(({ Path }) => !kept.some(({ shown }) => shown === Path)),
    // The kind "configuration" records a path's location without fixing its classification.
    ...kept.map(({ shown, Source, NodeIDs }) => ({
      Path: shown,
      Kind: "configuration" as const,
      NodePath: Source,
      NodeIDs,
    })),
  ];
  const resolvedPaths = place({
    ...cluster,
    // Volumes left by an earlier trial deployment do not contain Docker's data.
    Volumes: [],
    Memory: { ...cluster.Memory, Paths },
    mountsOf: (service) => (service ? [] : kept.map(({ Source }) => ({ Type: "bind", Source }))),
  });
  for (const { path, shown, Source, Digest } of binds) {
    const found = resolvedPaths.get(path);
    if (!found) continue;
    found.isReset = true;
    const { NodePath } = found.record;
    if (NodePath && NodePath !== Source) risks.push(`${NodePath} is mounted in place of Docker's ${Source}`);
    else if (!NodePath && Digest !== treeDigest(path))
      risks.push(
        `${shown} is uploaded from this machine, and ${Digest ? "differs" : "may differ"} from ${Source}, which Docker mounts. To keep Docker's copy, set x-creel-kind: data on the mount`,
      );
  }
  return resolvedPaths;
}
