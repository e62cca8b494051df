// When a new version is worse than the old one.

import type { Visits } from "@creel/shared/gen/cluster/v1/probation.ts";

/** How unlikely a difference must be by chance: at one of the many checks of a probation, and at its last. */
export const CHANCE = { early: 0.002, last: 0.01 };
/** Without an old version to compare with, this share of errors is too much. */
export const BAD_SHARE = 0.2;

export const NO_VISITS: Visits = { requests: 0, errors: 0 };

export const sum = (a: Visits, b: Visits): Visits => ({
  requests: a.requests + b.requests,
  errors: a.errors + b.errors,
});
export const errorShare = ({ requests, errors }: Visits): number => (requests === 0 ? 0 : errors / requests);

/** Whether the new version has over twice the old one's share of errors, and chance explains that less often than `chance`. */
export function isClearlyWorse(mine: Visits, old: Visits, chance: number): boolean {
  return errorShare(mine) > 2 * errorShare(old) + 0.01 && chanceOf(mine, old) < chance;
}

/** Fisher's exact test: how often so many of all errors would fall to the new version if both were the same. */
function chanceOf(mine: Visits, old: Visits): number {
  const all = sum(mine, old);
  const logChoose = (n: number, k: number) => logFactorial(n) - logFactorial(k) - logFactorial(n - k);
  let chance = 0;
  for (let errors = mine.errors; errors <= Math.min(all.errors, mine.requests); errors++) {
    const term = Math.exp(
      logChoose(mine.requests, errors) +
        logChoose(old.requests, all.errors - errors) -
        logChoose(all.requests, all.errors),
    );
    chance += term;
    if (term <= chance / 1e6) break;
  }
  return chance;
}

/** By Stirling's series. */
function logFactorial(n: number): number {
  return n < 2 ? 0 : n * Math.log(n) - n + Math.log(2 * Math.PI * n) / 2 + 1 / (12 * n);
}

export function countsText(fresh: Visits, old: Visits): string {
  const before = old.requests > 0 ? `; the old version: ${old.errors} of ${old.requests}` : "";
  return `${fresh.errors} of ${fresh.requests} requests failed${before}`;
}
