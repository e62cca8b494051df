/** Data of at least `bytes` is nearly empty below `share` of its size, until it has grown back to `regrown`. */
export const SHRINK = { bytes: 4 << 20, share: 0.1, regrown: 0.5 };

/** Whether data has lost so much that backups and standby copies suspect an accident. */
export function hasShrunk(before: number, after: number): boolean {
  return before >= SHRINK.bytes && after < SHRINK.share * before;
}
