import type { ScopedObject } from "@creel/shared/api/stack-records";
import { OPERATIONS } from "@creel/shared/kinds/backups";
import { previewOf } from "@creel/shared/kinds/previews";
import { isNodeData, STACK_RECORDS } from "@creel/shared/kinds/stack-record";
import { expandedUsesOf, volumeOwnerOn } from "@creel/shared/owners";
import { STACK_LABEL } from "@creel/shared/stack";
import { type Claims, scopedTo } from "@creel/shared/stack-scope";
import type { ClusterView } from "../backend/backend.ts";

/** The cluster's objects, each with its relation to the stack according to labels, specs and records. */
export function toScope(view: ClusterView, stack: string): ScopedObject[] {
  const all = new Map<string, Claims>();
  const claimsOn = (Kind: Claims["Kind"], Name: string): Claims =>
    all.getOrInsertComputed(`${Kind} ${Name}`, () => ({ Kind, Name, owners: [], users: [] }));
  for (const kind of ["service", "network", "secret", "config"] as const)
    for (const { id, spec } of view[`${kind}s`]())
      Object.assign(claimsOn(kind, spec.name), { ID: id, owners: [spec.labels[STACK_LABEL] ?? []].flat() });
  for (const node of view.nodes())
    for (const name of node.description?.volumes ?? []) {
      const [{ owners }, owner] = [claimsOn("volume", name), volumeOwnerOn(node, name)];
      if (owner !== undefined) owners.push(owner);
    }
  for (const { spec } of view.services()) {
    const user = spec.labels[STACK_LABEL] ?? "";
    for (const { kind, name, readOnly } of expandedUsesOf(view, spec)) {
      // a preview is not a user of other stacks' objects, and only writers count as users of a path
      const isGuest =
        kind === "path" ? readOnly : kind !== "volume" && user !== stack && previewOf(view, user);
      if (kind !== "device" && !isGuest) claimsOn(kind === "path" ? "volume" : kind, name).users.push(user);
    }
  }
  for (const { id, volumes, paths, source } of view.of(STACK_RECORDS).list()) {
    if (id !== stack && !source?.environment) continue;
    const folders = paths.filter(isNodeData).map(({ nodePath }) => nodePath);
    for (const name of [...volumes, ...folders]) claimsOn("volume", name).users.push(id);
  }
  // the data that a restore has replaced belongs to the volume's owner
  for (const { volumes } of view.of(OPERATIONS).list())
    for (const { name, kept } of volumes.filter((each) => each.kept !== ""))
      Object.assign(claimsOn("volume", kept), { ...claimsOn("volume", name), Name: kept });
  return [...all.values()].map((claims) => scopedTo(stack, claims));
}
