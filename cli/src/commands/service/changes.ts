// Helpers that apply `--x-add` and `--x-rm` options to the lists and maps of a service spec.

import { defined } from "@creel/shared/objects";
import { keyValues } from "../../options/key-values.ts";

/** Adds (`KEY=VALUE`) and removes entries of a map; undefined if nothing is to change. */
export function changedMap(
  before: Record<string, string> | undefined,
  added: string[] | undefined,
  removed: string[] | undefined,
) {
  if (added === undefined && removed === undefined) return undefined;
  const result = { ...before, ...keyValues(added) };
  for (const key of removed ?? []) delete result[key];
  return result;
}

/** Replaces a list, or adds and removes entries; undefined if nothing is to change. */
export function changedList(
  before: string[] | undefined,
  given: string[] | undefined,
  added: string[] | undefined,
  removed: string[] | undefined,
): string[] | undefined {
  if (given === undefined && added === undefined && removed === undefined) return undefined;
  const kept = (given ?? before ?? []).filter((each) => !removed?.includes(each));
  return [...kept, ...(added ?? []).filter((each) => !kept.includes(each))];
}

/**
 * Adds entries to a list, replacing those with the same key, and removes others by key; undefined if nothing is to
 * change.
 */
export function changedByKey<T>(
  before: T[] | undefined,
  added: T[] | undefined,
  removed: string[] | undefined,
  keyOf: (each: T) => string,
): T[] | undefined {
  if (added === undefined && removed === undefined) return undefined;
  const result = new Map((before ?? []).map((each) => [keyOf(each), each]));
  for (const key of removed ?? []) result.delete(key);
  for (const each of added ?? []) result.set(keyOf(each), each);
  return [...result.values()];
}

/** Merges defined fields into `target[key]`, which is created only if there are any. */
export function merge<T, K extends keyof T>(target: T, key: K, given: Partial<NonNullable<T[K]>>): void {
  const result = merged(target[key], given);
  if (result) target[key] = result;
}

/** Merges the defined fields of `given` into a copy of `before`. Returns undefined if there are none. */
export function merged<T>(before: T, given: Partial<NonNullable<T>>): T | undefined {
  const found = defined(given);
  return Object.keys(found).length === 0 ? undefined : { ...before, ...found };
}
