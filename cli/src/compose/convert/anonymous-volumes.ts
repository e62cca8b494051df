// Gives anonymous volumes a stable name per replica, so that a replacement task inherits its predecessor's data.

import { posix } from "node:path";
import { STACK_LABEL } from "@creel/shared/stack";
import { ANONYMOUS_LABEL, EPHEMERAL_PATH, volumeName } from "@creel/shared/volume-mounts";
import { policyOfSpec } from "../../policy.ts";
import type { DeployedMount } from "../paths/known.ts";
import type { MountSpec, StackServiceSpec } from "./specs.ts";

const SLOT = "-{{.Task.Slot}}";

/** The name of the volume that `volumes_from` and `pre_start` share, within its stack. */
export function sharedVolumeKey(service: string, target: string): string {
  return `${service}${target.replace(/[^a-zA-Z0-9.]+/g, "-")}`;
}

/** The name of the first replica's volume, if an earlier deployment named the anonymous volume at `target`. */
export function deployedAnonymousVolume(deployed: DeployedMount[], target: string): string | undefined {
  const mount = deployed.find(
    ({ VolumeOptions }) => VolumeOptions?.Labels?.[ANONYMOUS_LABEL] === posix.resolve(target),
  );
  return mount?.Source?.replace(SLOT, "-1");
}

/** The target of a service's anonymous volume, shared or not, as the image or the file has spelt it. */
export function anonymousTarget(stack: string, key: string, mount: DeployedMount): string | undefined {
  const isShared = (target: string) => mount.Source === `${stack}_${sharedVolumeKey(key, target)}`;
  return (
    mount.VolumeOptions?.Labels?.[ANONYMOUS_LABEL] ?? [`${mount.Target}`, `${mount.Target}/`].find(isShared)
  );
}

/** The volumes whose names {@link nameAnonymousVolumes} may have made, and that none of the `sources` stands for. */
export function unusedAnonymousVolumes(volumes: string[], sources: string[]): string[] {
  const used = new Set(sources.map((source) => source.replace(SLOT, "")));
  return volumes.filter((name) => {
    const base = /^(.*-[0-9a-f]{6})(-\d+)?$/.exec(name)?.[1];
    return base !== undefined && !used.has(base) && !used.has(name);
  });
}

/**
 * Names the anonymous volumes of a service and its image. `imageVolumes` are the image's VOLUME paths; if they are unknown
 * (undefined), the deployed anonymous volumes are retained. `deployed` are the service's current mounts.
 */
export function nameAnonymousVolumes(
  spec: StackServiceSpec,
  { stack, key }: { stack: string; key: string },
  imageVolumes: string[] | undefined,
  deployed: DeployedMount[],
): void {
  const container = spec.TaskTemplate.ContainerSpec;
  if ("ReplicatedJob" in spec.Mode || "GlobalJob" in spec.Mode || policyOfSpec(spec).data.isCache) return;
  const mounts = container.Mounts ?? [];
  const targets = [...mounts, ...(container.SentFiles ?? [])].map(({ Target }) => posix.resolve(Target));
  const earlier = deployed.flatMap((mount) => anonymousTarget(stack, key, mount) ?? []);
  const added = [...new Set((imageVolumes ?? earlier).map((path) => posix.resolve("/", path)))]
    .filter((path) => !targets.includes(path) && !EPHEMERAL_PATH.test(path))
    .sort()
    .map((Target): MountSpec => ({ Type: "volume", Target }));
  const named = [...mounts, ...added].map((mount) => {
    const Target = posix.resolve(mount.Target);
    if (mount.Type !== "volume" || mount.Source || EPHEMERAL_PATH.test(Target)) return mount;
    const isSameVolume = (each: DeployedMount) =>
      anonymousTarget(stack, key, each)?.replace(/\/$/, "") === Target;
    const Source =
      deployed.find(isSameVolume)?.Source ??
      volumeName(stack, `${key}:${Target}`) + ("Global" in spec.Mode ? "" : SLOT);
    // This empty entry makes the node look for the previous task's anonymous volume.
    container.SentFiles = [...(container.SentFiles ?? []), { Source: `${key}:${Target}`, Target, Parts: [] }];
    return {
      ...mount,
      Source,
      Target,
      VolumeOptions: { Labels: { [STACK_LABEL]: stack, [ANONYMOUS_LABEL]: Target } },
    };
  });
  if (named.length > 0) container.Mounts = named;
}
