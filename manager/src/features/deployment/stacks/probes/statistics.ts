// Statistical tests for whether a new version has a higher error rate than the old one.

import type { Visits } from "@creel/shared/gen/cluster/v1/probation.ts";

/** Significance levels for the repeated checks during a probation, and for its final check. */
export const SIGNIFICANCE = { early: 0.002, last: 0.01 };
/** The error rate that fails a version if there is no baseline. */
export const MAX_ERROR_RATE = 0.2;

export const NO_VISITS: Visits = { requests: 0, errors: 0 };

export const sum = (a: Visits, b: Visits): Visits => ({
  requests: a.requests + b.requests,
  errors: a.errors + b.errors,
});
export const errorRate = ({ requests, errors }: Visits): number => (requests === 0 ? 0 : errors / requests);

/** Whether the new error rate exceeds twice the old one plus one percentage point, at the significance level `chance`. */
export function isClearlyWorse(fresh: Visits, old: Visits, chance: number): boolean {
  return errorRate(fresh) > 2 * errorRate(old) + 0.01 && pValue(fresh, old) < chance;
}

/** One-sided Fisher's exact test: the probability of at least this many errors in the new version if both versions were equal. */
function pValue(fresh: Visits, old: Visits): number {
  const all = sum(fresh, old);
  const logChoose = (n: number, k: number) => logFactorial(n) - logFactorial(k) - logFactorial(n - k);
  let chance = 0;
  for (let errors = fresh.errors; errors <= Math.min(all.errors, fresh.requests); errors++) {
    const term = Math.exp(
      logChoose(fresh.requests, errors) +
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
