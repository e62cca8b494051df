// Which volumes are removed with a stack.

import { hostnameOf } from "../cluster/node-name.ts";
import { SCRATCH_PREFIX } from "../data/volume-mounts.ts";
import { STACK_LABEL } from "../docker/stack.ts";
import type { Node } from "../gen/creel/cluster/v1/objects.ts";
import type { VolumeSelection } from "../gen/creel/cluster/v1/procedures.ts";
import type { KeptCopy } from "../gen/creel/cluster/v1/standby.ts";
import { STACK_RECORDS } from "../kinds/stack-record.ts";
import type { OwnersView } from "./stack-names.ts";
import { expandedUsesOf, volumeOwnerOn } from "./uses.ts";

/** Extends a selection with the own and external volumes that the stack's services and record declare. */
export function withStoredDeclarations(
  view: OwnersView,
  stack: string,
  given: VolumeSelection,
): VolumeSelection {
  const record = view.of(STACK_RECORDS).get(stack);
  const mounted = view
    .services()
    .flatMap(({ spec }) => (spec.labels[STACK_LABEL] === stack ? expandedUsesOf(view, spec) : []))
    .filter(({ kind }) => kind === "volume");
  const declared = new Set([
    ...given.declared,
    ...mounted.flatMap((use) => (use.declared ? use.name : [])),
    ...(record?.paths ?? []).flatMap(({ volume }) => volume || []),
  ]);
  const external = [...mounted.map(({ name }) => name), ...(record?.externalVolumes ?? [])];
  const kept = new Set([...given.kept, ...external.filter((name) => !declared.has(name))]);
  return { ...given, declared: [...declared], kept: [...kept] };
}

/** The volumes that have the stack's label or that it declares, unless another stack owns or uses them. */
export function removableVolumes(
  view: OwnersView,
  stack: string,
  { declared, kept, limited, allowed }: VolumeSelection,
): { volumes: { name: string; node: Node }[]; warnings: string[] } {
  const others = otherUsers(view, stack);
  const volumes: { name: string; node: Node }[] = [];
  const warnings = new Set<string>();
  const reasonToKeep = (name: string, owner: string = stack): string | undefined => {
    if (owner !== stack) return `it belongs to stack ${owner}`;
    if (others.has(name)) return others.get(name);
    if (kept.includes(name)) return "it is external, or another environment's files name it";
    return limited && !allowed.includes(name) ? "only an admin may remove it" : undefined;
  };
  for (const node of view.nodes())
    for (const name of node.description?.volumes ?? []) {
      const owner = volumeOwnerOn(node, name);
      // an operation's scratch volume has the labels of the volume that it is for
      if ((owner !== stack && !declared.includes(name)) || name.startsWith(SCRATCH_PREFIX)) continue;
      const reason = reasonToKeep(name, owner);
      if (reason) warnings.add(`volume ${name} stays: ${reason}`);
      else volumes.push({ name, node });
    }
  return { volumes, warnings: [...warnings, ...keptDataWarnings(view, volumes)] };
}

/** Whether the removal renames this volume instead of deleting it, because it is one of the kept `copies`. */
export function staysAsKeptCopy(
  { withKeptCopies }: VolumeSelection,
  copies: KeptCopy[],
  name: string,
  nodeId: string,
): boolean {
  return (
    !withKeptCopies && copies.some((copy) => copy.name === name && copy.nodeId === nodeId && !copy.isObsolete)
  );
}

/** Maps each volume that is used outside the stack to a description of its user. */
export function otherUsers(view: OwnersView, stack: string): Map<string, string> {
  const users = new Map<string, string>();
  for (const { id, source, volumes } of view.of(STACK_RECORDS).list())
    if (id !== stack && source?.environment)
      for (const name of volumes) users.set(name, `environment ${source.environment} has it too`);
  for (const { spec } of view.services())
    if (spec.labels[STACK_LABEL] !== stack)
      for (const { kind, name } of expandedUsesOf(view, spec))
        if (kind === "volume") users.set(name, `service ${spec.name} uses it`);
  return users;
}

/** Names the volumes that restores and standby copies have left beside the removed ones. They are never removed with a stack. */
function keptDataWarnings(view: OwnersView, removed: { name: string }[]): string[] {
  return view.nodes().flatMap((node) =>
    (node.description?.volumes ?? []).flatMap((kept) => {
      const [, original, kind] = /^(.+)\.(replaced|standby)-[^.]+$/.exec(kept) ?? [];
      const isRemoved = (name: string | undefined): boolean => removed.some((each) => each.name === name);
      if (!isRemoved(original) || isRemoved(kept)) return [];
      const content = kind === "standby" ? "an earlier standby copy" : "the data that a restore has replaced";
      return `volume ${kept} stays, with ${content}: remove it with creel volume rm --node ${hostnameOf(node)} ${kept}`;
    }),
  );
}
