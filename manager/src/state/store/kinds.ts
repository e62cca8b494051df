// Objects of the kinds that `defineKind` makes: stored as bytes, decoded when they are first read.
import type { StoredObject } from "@creel/shared/gen/cluster/v1/actions.ts";
import type { Kind, Objects, Stored, WithMeta } from "@creel/shared/kind";
import type { Change, ChangeSet } from "./changes.ts";
import type { CowTableView } from "./cow-table.ts";
import { freeze } from "./freeze.ts";

const decoded = new WeakMap<StoredObject, Stored>();

function decode<T extends Stored>(kind: Kind<T>, row: StoredObject | undefined): WithMeta<T> | undefined {
  if (!row) return undefined;
  if (!decoded.has(row)) decoded.set(row, freeze({ ...kind.decode(row.value), id: row.id, meta: row.meta }));
  return decoded.get(row) as WithMeta<T>;
}

/** The objects in a kind's table, which is missing until the first one is stored. */
export function objectsIn<T extends Stored>(
  kind: Kind<T>,
  table: CowTableView<StoredObject> | undefined,
): Objects<T> {
  return {
    size: table?.size ?? 0,
    get: (id) => decode(kind, table?.get(id)),
    list: () => Array.from(table ?? [], (row) => decode(kind, row)!),
  };
}

/** The changed objects of a kind. Empty for a full change set, as all of its maps are. */
export function changesOf<T extends Stored>(kind: Kind<T>, changes: ChangeSet): Change<T>[] {
  return [...changes.objects.values()]
    .filter(({ before, after }) => (before ?? after)?.kind === kind.name)
    .map(({ before, after }) => ({ before: decode(kind, before), after: decode(kind, after) }) as Change<T>);
}

/** Whether an object of any of the kinds has changed. Unlike {@link changesOf}, this decodes nothing. */
export function hasChangesOf({ objects }: ChangeSet, ...kinds: { name: string }[]): boolean {
  return objects
    .values()
    .some(({ before, after }) => kinds.some(({ name }) => name === (before ?? after)?.kind));
}
