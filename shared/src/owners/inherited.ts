// Release 0.3.0 gave a deployer each volume that was named after their stack, also one on NFS or of a plugin.

import { isNamedVolume } from "../data/volume-mounts.ts";
import type { ContainerSpec } from "../gen/creel/cluster/v1/objects.ts";
import type { Mount } from "../gen/creel/engine/v1/container.ts";
import type { Owners } from "./owners.ts";
import { hasDriver } from "./resources.ts";
import { matchesStack, type OwnersView } from "./stack-names.ts";

/** Whether a container leaves the volume as it is. Files that are sent to the same place are written into it. */
export function onlyReads({ sent }: ContainerSpec, { readOnly, target }: Mount): boolean {
  return readOnly && !sent?.files.some((files) => files.target === target);
}

/**
 * The grants by which a deployer of these stacks keeps the volumes with a driver that their services mount by name. If an admin has
 * declared one for a service, they get no more than that service has.
 */
export function inheritedVolumes(view: OwnersView, owners: Owners, stacks: readonly string[]): string[] {
  const isOwn = (stack: string | undefined) => stacks.some((given) => stack && matchesStack(given, stack));
  const uses = view.services().flatMap(({ spec }) => {
    const container = spec?.task?.container;
    if (!container) return [];
    return container.mounts.filter(isNamedVolume).map((mount) => ({
      source: mount.source,
      stack: owners.stackOf(spec),
      writes: !onlyReads(container, mount),
      isDeclared: hasDriver(mount.volumeDriver, mount.volumeOptions),
    }));
  });
  return [...Map.groupBy(uses, ({ source }) => source)].flatMap(([source, all]) => {
    const byName = all.filter(({ stack, isDeclared }) => !isDeclared && isOwn(stack));
    if (byName.length === 0 || !isOwn(owners.stackOfVolume(source))) return [];
    const declared = all.filter(({ isDeclared }) => isDeclared);
    const mayWrite = [byName, declared].every(
      (some) => some.length === 0 || some.some(({ writes }) => writes),
    );
    return owners.hasDriver(source) ? (mayWrite ? source : `${source}:ro`) : [];
  });
}
