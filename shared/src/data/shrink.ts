/**
 * Data of at least `bytes` counts as nearly empty once it falls below `share` of its size, until it regains the fraction
 * `regrown`.
 */
export const SHRINK = { bytes: 4 << 20, share: 0.1, regrown: 0.5 };

/** Whether data has shrunk enough for backups and standby copies to suspect accidental deletion. */
export function hasShrunk(before: number, after: number): boolean {
  return before >= SHRINK.bytes && after < SHRINK.share * before;
}

/** Whether the size of a snapshot is known. One without a moment may lack it. */
export function hasSize({ bytes, moment }: { bytes: number; moment: string }): boolean {
  return bytes > 0 || moment !== "";
}
