/** A list with at least one item. */
export type NonEmpty<T> = [T, ...T[]];

/** Whether `list[0]` exists. */
export const isNonEmpty = <T>(list: T[]): list is NonEmpty<T> => list.length > 0;

/** Removes from a map or a set what was added first, until it has at most `max` entries. */
export function dropOldest<K>(entries: Map<K, unknown> | Set<K>, max: number): void {
  for (const key of entries.keys()) {
    if (entries.size <= max) return;
    entries.delete(key);
  }
}

// A list that is spread into the arguments of a call overflows the stack at about 120,000 items. These take any number.

/** Adds `items` to the end of `list`. */
export function append<T>(list: T[], items: Iterable<T>): void {
  for (const item of items) list.push(item);
}

/** The largest of `numbers` and `atLeast`. */
export function maxOf(numbers: readonly number[], atLeast: number = Number.NEGATIVE_INFINITY): number {
  return numbers.reduce((a, b) => Math.max(a, b), atLeast);
}

/** The smallest of `numbers`; infinite if there are none. */
export function minOf(numbers: readonly number[]): number {
  return numbers.reduce((a, b) => Math.min(a, b), Number.POSITIVE_INFINITY);
}
