// Decides whether a canary is clearly worse than the old version. Both serve their own visitors at the same time, so an outage
// that they share raises both error rates, and no error of one cancels an error of the other.
import type { VersionCounts } from "@creel/shared/gen/cluster/v1/probation.ts";
import { isClearlyWorse } from "./statistics.ts";
import { errorsText, MIN_ERRORS } from "./visits.ts";

/**
 * The significance level of one check. A canary is checked every few seconds for days, and each check is another chance of a false
 * alarm. A broken version pays little for the low level: beside 1% of errors, each of its failures is worth a factor of 100.
 */
const SIGNIFICANCE = 1e-7;

type Counts = Pick<VersionCounts, "requests" | "errors" | "atShare">;

/**
 * Why the canary must be rolled back, or undefined if it may stay. Without requests to the old version there is no evidence.
 *
 * Only requests at the current share are comparable. After a raise, most of the canary's requests are recent and most of the old
 * version's are not, so a shared outage would look like the canary's.
 */
export function judgeCanary(counts: { canary: Counts; old: Counts }): string | undefined {
  const [canary, old] = [counts.canary.atShare ?? counts.canary, counts.old.atShare ?? counts.old];
  const isWorse = canary.errors >= MIN_ERRORS.early && isClearlyWorse(canary, old, SIGNIFICANCE);
  return isWorse ? errorsText(canary, old) : undefined;
}
