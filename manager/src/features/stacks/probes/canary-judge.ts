// Decides whether a canary is clearly worse than the old version. Both serve their own visitors at the same time, so an outage
// that they share raises both error rates, and no error of one cancels an error of the other.
import type { Visits } from "@creel/shared/gen/cluster/v1/probation.ts";
import { isClearlyWorse } from "./statistics.ts";
import { errorsText, MIN_ERRORS } from "./visits.ts";

/**
 * The significance level of one check. A canary is checked every few seconds for days, and each check is another chance of a false
 * alarm. A broken version pays little for the low level: beside 1% of errors, each of its failures is worth a factor of 100.
 */
const SIGNIFICANCE = 1e-7;

/** Why the canary must be rolled back, or undefined if it may stay. Without requests to the old version there is no evidence. */
export function judgeCanary({ canary, old }: { canary: Visits; old: Visits }): string | undefined {
  const isWorse = canary.errors >= MIN_ERRORS.early && isClearlyWorse(canary, old, SIGNIFICANCE);
  return isWorse ? errorsText(canary, old) : undefined;
}
