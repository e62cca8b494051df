import { Grants } from "@creel/shared/gen/cluster/v1/users.ts";
import { write } from "@creel/shared/kind";
import { SERVICE_LIMITS } from "@creel/shared/kinds/owners";
import { directoryOf, USERS } from "@creel/shared/kinds/users";
import { hasDriver, matchesStack, Owners, type OwnersView, onlyReads } from "@creel/shared/owners";
import { isNamedVolume } from "@creel/shared/volume-mounts";
import type { Loop } from "../../../orchestration/loops/loop.ts";
import { isDown } from "../../../state/store/mod.ts";

/** Records since when objects have owners. Earlier entries of the audit log show who has built an image. */
export const recordOwnersSince: Loop = (view, _, { now }) => {
  const directory = directoryOf(view);
  if (directory?.ownersSince !== 0) return { actions: [] };
  return { actions: [write([USERS.put({ ...directory, ownersSince: now }, directory.meta?.version)])] };
};

/** A deployer could use every volume that is named after its stack. It gets grants for the NFS and plugin volumes that it uses. */
export const grantInheritedVolumes: Loop = (view) => {
  const directory = directoryOf(view);
  if (!directory || directory.ownersSince === 0 || directory.hasInherited) return { actions: [] };
  const version = directory.meta?.version;
  // Wait for upgraded nodes: only they report which volumes have a driver.
  if (!view.nodes().every((node) => node.description?.volumeFacts || isDown(node))) return { actions: [] };
  const owners = new Owners(view);
  const granted = new Set<string>();
  const users = directory.users.map((user) => {
    const inherited = inheritedVolumes(view, owners, user.stacks);
    for (const grant of inherited) granted.add(grant);
    if (inherited.length === 0) return user;
    const volumes = [...new Set([...(user.grants?.volumes ?? []), ...inherited])].sort();
    return { ...user, grants: Grants.fromPartial({ ...user.grants, volumes }) };
  });
  // Lift the limits on inherited volumes. They may have been set before the node was upgraded, and it would now reject the
  // task.
  const limits = view.list(SERVICE_LIMITS).flatMap((each) => {
    const all = Object.entries(each.volumes);
    const container = view.serviceByName(each.id)?.spec?.task?.container;
    const isOnlyRead = (source: string) =>
      container?.mounts.every((mount) => mount.source !== source || onlyReads(container, mount));
    const kept = all.filter(
      ([source]) => !granted.has(source) && !(granted.has(`${source}:ro`) && isOnlyRead(source)),
    );
    if (kept.length === all.length) return [];
    return SERVICE_LIMITS.put({ ...each, volumes: Object.fromEntries(kept) }, each.meta?.version);
  });
  return { actions: [write([USERS.put({ ...directory, users, hasInherited: true }, version), ...limits])] };
};

/**
 * The grants that let a deployer of these stacks keep using the driver-backed volumes that their services mount by name. If an
 * admin has declared such a volume for a service, the grant gives no more access than that service has.
 */
function inheritedVolumes(view: OwnersView, owners: Owners, stacks: readonly string[]): string[] {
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
