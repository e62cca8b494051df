// Makes a deployment use the images and bind mounts that Docker's containers have.

import { posix } from "node:path";
import type { DockerReplica } from "@creel/shared/api/docker";
import type { RecordedPath } from "@creel/shared/api/stack-records";
import type { StackPaths } from "@creel/shared/api/stacks";
import { isSystemPath } from "@creel/shared/data-files";
import { digestOf, fullName, withDefaultTag, withoutDigest } from "@creel/shared/image-reference";
import { treeDigest } from "@creel/shared/tree-digest";
import type { LoadedStack } from "../../../compose/load.ts";
import { boundPaths, MountedPath } from "../../../compose/paths/mounted.ts";

/** What a deployment takes over. */
export interface Takeover {
  /** By the keys of the services that keep Docker's image: its `VOLUME` paths. */
  images: Map<string, string[]>;
  /** With the bind mounts that stay on their nodes. */
  paths: StackPaths;
  risks: string[];
}

/** Compares the user's files with Docker's containers. */
export function takeoverOf(stack: LoadedStack, paths: StackPaths, replicas: DockerReplica[]): Takeover {
  const images = new Map<string, string[]>();
  for (const [key, { image }] of Object.entries(stack.model.services)) {
    const replica = replicas.find(({ Service, Image }) => Service === key && Image !== "");
    if (replica && (!image || isSameImage(image, replica.Image))) images.set(key, replica.ImageVolumes);
  }
  const risks: string[] = [];
  const records = [...boundPaths(stack)].flatMap(
    ([path, uses]) => recordOf(new MountedPath(stack, path, uses), replicas, risks) ?? [],
  );
  const others = paths.Memory.Paths.filter(({ Path }) => !records.some((each) => each.Path === Path));
  return {
    images,
    risks,
    paths: { ...paths, Memory: { ...paths.Memory, Paths: [...others, ...records] } },
  };
}

/** Swarm adds the digest that it has resolved. */
function isSameImage(wanted: string, running: string): boolean {
  if (digestOf(wanted)) return digestOf(wanted) === digestOf(running);
  return fullName(withDefaultTag(wanted)) === fullName(withDefaultTag(withoutDigest(running)));
}

/** What containers can write to stays where it is, and so does what this machine lacks. The rest is sent as usual. */
function recordOf(
  mounted: MountedPath,
  replicas: DockerReplica[],
  risks: string[],
): RecordedPath | undefined {
  const { shown, path, uses, declared, isLocal } = mounted;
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
  if (!first || (!isLocal && (isSystemPath(path) || first.Source !== path))) return undefined;
  const isData = declared ? declared === "data" : mounted.isWritten;
  if (isData || !mounted.hasContent) {
    const NodeIDs = [...new Set(binds.map(({ NodeID }) => NodeID))];
    return { Path: shown, Kind: isData ? "data" : "configuration", NodePath: first.Source, NodeIDs };
  }
  if (first.Source !== path && first.Digest !== treeDigest(path))
    risks.push(
      `${shown} is uploaded from this machine, and ${first.Digest ? "differs" : "may differ"} from ${first.Source}, which Docker mounts. To keep Docker's copy, set x-creel-kind: data on the mount`,
    );
  return undefined;
}
