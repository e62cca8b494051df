// Preserves deployers' access from release 0.3.0, which granted every volume named after their stack, including NFS and plugin
// volumes.

import { isNamedVolume } from "../data/volume-mounts.ts";
import type { ContainerSpec } from "../gen/creel/cluster/v1/objects.ts";
import type { Mount } from "../gen/creel/engine/v1/container.ts";
import type { Owners } from "./owners.ts";
import { hasDriver } from "./resources.ts";
import { matchesStack, type OwnersView } from "./stack-names.ts";

/** Whether a mount never modifies its volume. Files uploaded to the same target are written into it even if it is read-only. */
export function onlyReads({ sent }: ContainerSpec, { readOnly, target }: Mount): boolean {
  return readOnly && !sent?.files.some((files) => files.target === target);
}

/**
 * The grants that let a deployer of these stacks keep using the driver-backed volumes that their services mount by name. If an
 * admin has declared such a volume for a service, the grant gives no more access than that service has.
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
