/** A list with at least one item. */
export type NonEmpty<T> = [T, ...T[]];

/** Whether `list[0]` exists. */
export const isNonEmpty = <T>(list: T[]): list is NonEmpty<T> => list.length > 0;

/** Removes the oldest entries of a map or set until at most `max` remain. */
export function dropOldest<K>(entries: Map<K, unknown> | Set<K>, max: number): void {
  for (const key of entries.keys()) {
    if (entries.size <= max) return;
    entries.delete(key);
  }
}

// Spreading a list into call arguments overflows the stack at about 120,000 items. The following helpers have no such limit.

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
