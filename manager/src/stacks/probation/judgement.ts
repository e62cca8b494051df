// When a new version is worse than the old one.
import { checksOf } from "@creel/shared/checks";
import type { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { type Answer, type Check, Outcome, type Visits } from "@creel/shared/gen/cluster/v1/probation.ts";
import { validRoutesOf } from "@creel/shared/route-labels";

/** How unlikely a difference must be by chance: at one of the many looks of a probation, and at its last. */
export const CHANCE = { early: 0.002, last: 0.01 };
/** Fewer errors of visitors are never the version's. */
const MIN_ERRORS = { early: 5, last: 3 };
/** With fewer requests, the old version is no measure. Then this share of errors is too much. */
const MIN_REFERENCE = 10;
export const BAD_SHARE = 0.2;

export const NO_VISITS: Visits = { requests: 0, errors: 0 };

/** The requests by which the tasks of a spec are tried. */
export function checksOfService(spec: ServiceSpec | undefined): Check[] {
  return spec ? checksOf(spec, validRoutesOf(spec), spec.endpoint?.ports) : [];
}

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

/** The visits of both versions, from the nodes' counts for each task. */
export class VisitCounts {
  mine = NO_VISITS;
  old = NO_VISITS;
  /** The new task with the most errors. */
  worstTaskId = "";
  readonly #last = new Map<string, Visits>();
  /** The errors that the old tasks would have had with the new ones' requests, at the same times. */
  #expected = 0;
  /** Visits of new tasks since old ones have last had any. */
  #unpaired = NO_VISITS;

  /** Takes the counts since the probation's start. A proxy that was replaced has begun again with 0. */
  add(counts: Map<string, Visits>, isNew: (taskId: string) => boolean): void {
    let [mine, old] = [NO_VISITS, NO_VISITS];
    for (const [id, now] of counts) {
      const last = this.#last.get(id) ?? NO_VISITS;
      const isRestarted = now.requests < last.requests || now.errors < last.errors;
      const added = isRestarted
        ? now
        : { requests: now.requests - last.requests, errors: now.errors - last.errors };
      this.#last.set(id, now);
      if (isNew(id)) mine = sum(mine, added);
      else old = sum(old, added);
      if (isNew(id) && now.errors > (this.#last.get(this.worstTaskId)?.errors ?? 0)) this.worstTaskId = id;
    }
    this.mine = sum(this.mine, mine);
    this.old = sum(this.old, old);
    this.#unpaired = sum(this.#unpaired, mine);
    if (old.requests === 0) return;
    this.#expected += this.#unpaired.requests * errorShare(old);
    this.#unpaired = NO_VISITS;
  }

  /** Whether the new tasks are worse than old ones that serve beside them. Errors count only against those of the same time. */
  isWorseThanOld(look: "early" | "last"): boolean {
    const errors = this.mine.errors - this.#unpaired.errors;
    return (
      errors >= MIN_ERRORS[look] &&
      errors > 2 * this.#expected &&
      isClearlyWorse(this.mine, this.old, CHANCE[look])
    );
  }

  /** The same if no old task is left. `before`: their visits before the probation. */
  isWorseThanBefore(before: Visits, look: "early" | "last"): boolean {
    const old = sum(this.old, before);
    if (this.mine.errors < MIN_ERRORS.early) return false;
    if (old.requests >= MIN_REFERENCE) return isClearlyWorse(this.mine, old, CHANCE[look]);
    return look === "last" && old.errors === 0 && errorShare(this.mine) >= BAD_SHARE;
  }
}
