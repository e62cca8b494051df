import type { ScopedObject } from "../api/stack-records.ts";

/** The stacks that own and use an object. Services without a stack count as the stack "". */
export interface Claims extends Pick<ScopedObject, "Kind" | "Name" | "ID"> {
  owners: string[];
  users: string[];
}

/** An object's relation to a stack. An unowned object counts as the stack's own if only that stack uses it. */
export function scopedTo(stack: string, { owners, users, ...object }: Claims): ScopedObject {
  const holders = owners.length > 0 ? owners : users;
  const other = holders.find((each) => each !== stack);
  if (other === undefined) return { ...object, Relation: holders.length > 0 ? "own" : "free" };
  const isUsed = [...owners, ...users].includes(stack);
  return { ...object, Relation: isUsed ? "shared" : "foreign", Stack: other || undefined };
}
