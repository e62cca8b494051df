import type { ScopedObject } from "../api/stack-records.ts";

/** Which stacks own and use something. A service without a stack is the stack "". */
export interface Claims extends Pick<ScopedObject, "Kind" | "Name" | "ID"> {
  owners: string[];
  users: string[];
}

/** What an object is to a stack. One without an owner is the stack's if no other uses it. */
export function scopedTo(stack: string, { owners, users, ...object }: Claims): ScopedObject {
  const holders = owners.length > 0 ? owners : users;
  const other = holders.find((each) => each !== stack);
  if (other === undefined) return { ...object, Relation: holders.length > 0 ? "own" : "free" };
  const isUsed = [...owners, ...users].includes(stack);
  return { ...object, Relation: isUsed ? "shared" : "foreign", Stack: other || undefined };
}
