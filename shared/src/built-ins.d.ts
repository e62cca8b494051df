// Guarantees of the language that TypeScript's built-in declarations omit.

interface String {
  /** Splitting by a non-empty separator yields at least one part. */
  split<S extends string>(
    separator: S extends "" ? never : string extends S ? never : S,
    limit?: number,
  ): [string, ...string[]];
}

interface MapConstructor {
  /** A group has at least one item. */
  groupBy<K, T>(items: Iterable<T>, keyOf: (item: T, index: number) => K): Map<K, [T, ...T[]]>;
}
