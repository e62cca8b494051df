// What the language promises and TypeScript's own declarations leave out.

interface String {
  /** A separator that is not empty leaves at least one part. */
  split<S extends string>(
    separator: S extends "" ? never : string extends S ? never : S,
    limit?: number,
  ): [string, ...string[]];
}

interface MapConstructor {
  /** A group has at least one item. */
  groupBy<K, T>(items: Iterable<T>, keyOf: (item: T, index: number) => K): Map<K, [T, ...T[]]>;
}
