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
