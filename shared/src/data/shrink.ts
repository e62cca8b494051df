/**
 * Data of at least `bytes` counts as nearly empty once it falls below `share` of its size, until it regains the fraction
 * `regrown`.
 */
export const SHRINK = { bytes: 4 << 20, share: 0.1, regrown: 0.5 };

/**
 * Whether data has shrunk enough for backups and standby copies to suspect accidental deletion. `together` has the former sizes
 * of all data that is copied with it: a small directory beside a larger one, such as a spool, may run empty.
 */
export function hasShrunk(before: number, after: number, together: number[]): boolean {
  if (before >= SHRINK.bytes) return after < SHRINK.share * before;
  return before > 0 && after === 0 && together.every((other) => other <= before);
}

/** Whether the size of a snapshot is known. One without a moment may lack it. */
export function hasSize({ bytes, moment }: { bytes: number; moment: string }): boolean {
  return bytes > 0 || moment !== "";
}
