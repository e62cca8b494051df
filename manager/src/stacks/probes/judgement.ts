// When a new version is worse than the old one.

import { type Answer, type Check, Outcome, type Visits } from "@creel/shared/gen/cluster/v1/probation.ts";
import type { DeploymentStep } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { isStepOver } from "@creel/shared/kinds/deployment";

/** How unlikely a difference must be by chance: at one of the many looks of a probation, and at its last. */
export const CHANCE = { early: 0.002, last: 0.01 };
/** Without an old version to compare with, this share of errors is too much. */
export const BAD_SHARE = 0.2;

export const NO_VISITS: Visits = { requests: 0, errors: 0 };

/** Whether the step's service serves the version that it is to get. */
export const isSettled = (step: DeploymentStep): boolean =>
  !step.changes || step.servingSince > 0 || isStepOver(step);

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

/** Whether an answer to a check is an error. `before`: how the earlier version has answered it, if there was one. */
export function isError({ outcome, status }: Answer, check: Check, before: Answer[] | undefined): boolean {
  // An unknown server on a published port need not speak HTTP, and a proxy there may have no site for this request.
  if (!check.isRoute && !before) return status === 500;
  const wasFound = before?.some((each) => each.status > 0 && each.status < 400) ?? false;
  return outcome !== Outcome.OUTCOME_ANSWERED || status >= 500 || (wasFound && isRefusal(status, check));
}

/**
 * Whether a status keeps visitors from a page, such as the 400 or 403 of a program that does not know its host. One that asks for a login
 * or for fewer requests does not. On a published port the host is not known, so a server may well refuse Creel's.
 */
function isRefusal(status: number, { isRoute }: Check): boolean {
  return isRoute ? status >= 400 && status !== 401 && status !== 429 : status === 404;
}
