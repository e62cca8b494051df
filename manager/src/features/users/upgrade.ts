import { Grants } from "@creel/shared/gen/cluster/v1/users.ts";
import { write } from "@creel/shared/kind";
import { SERVICE_LIMITS } from "@creel/shared/kinds/owners";
import { directoryOf, USERS } from "@creel/shared/kinds/users";
import { inheritedVolumes, Owners, onlyReads } from "@creel/shared/owners";
import type { Loop } from "../../orchestration/loops/loop.ts";
import { isDown } from "../../state/store/mod.ts";

/**
 * Migrates the user directory of release 0.3.0: stores when ownership recording began, and the volume grants that deployers
 * inherit. Until this has run, the API derives the same grants on the fly.
 */
export const upgradeUsers: Loop = (view, _, { now }) => {
  const directory = directoryOf(view);
  if (!directory || (directory.ownersSince > 0 && directory.hasInherited)) return { actions: [] };
  const version = directory.meta?.version;
  if (directory.ownersSince === 0)
    return { actions: [write([USERS.put({ ...directory, ownersSince: now }, version)])] };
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
