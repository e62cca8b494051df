// Evaluates a release by the live traffic of a route that reaches it only indirectly, such as through an unchanged nginx.
import type { Millis } from "@creel/shared";
import type { Visits } from "@creel/shared/gen/cluster/v1/probation.ts";
import { GRACE_MS } from "./probe.ts";
import { errorRate, isClearlyWorse, NO_VISITS, SIGNIFICANCE, sum } from "./statistics.ts";
import { compareWithBefore, errorsText, MIN_ERRORS } from "./visits.ts";

/** An error burst is over once its error rate would have produced this many further errors. */
const MISSED_ERRORS = 5;

/** `before`: no new version serves yet. `changing`: errors are to be expected. */
export type Period = "before" | "changing" | "after";

/** Tracks the error rate of either the read or the write requests of one service's routes. */
export class SiteVisits {
  /** The proxies' last counts, by task. */
  readonly #counted = new Map<string, Visits>();
  /** Counts from before the deployment, and (`#recent`) from its start until its first change. */
  #history = NO_VISITS;
  #recent = NO_VISITS;
  #errors: { visits: Visits; first: Millis; last: Millis; successesSince: number } | undefined;

  add(counts: [taskId: string, Visits][], period: Period, now: Millis): void {
    let added = NO_VISITS;
    for (const [id, count] of counts) {
      const last = this.#counted.get(id);
      this.#counted.set(id, count);
      if (!last) this.#history = sum(this.#history, count);
      // Lower counts mean that the proxy's counters were reset.
      else if (count.requests >= last.requests && count.errors >= last.errors)
        added = sum(added, { requests: count.requests - last.requests, errors: count.errors - last.errors });
    }
    if (period === "before") this.#recent = sum(this.#recent, added);
    const { visits = NO_VISITS, first = now, successesSince = 0 } = this.#errors ?? {};
    const successes = successesSince + added.requests;
    if (period === "after" && added.errors > 0)
      this.#errors = {
        visits: sum(visits, { ...added, requests: successes }),
        first,
        last: now,
        successesSince: 0,
      };
    else if (period !== "after" || successes * errorRate(visits) >= MISSED_ERRORS) this.#errors = undefined;
    else if (this.#errors) this.#errors.successesSince = successes;
  }

  /** `unclear`: too few requests have followed the last error to tell whether the errors have ended. */
  evaluate(
    now: Millis,
    backend: "listening" | "starting" | "unknown",
    wasBroken: boolean,
  ): { text: string; kind: "final" | "ongoing" | "unclear" } | undefined {
    if (!this.#errors) return undefined;
    const { visits, first, last, successesSince } = this.#errors;
    if (errorRate(visits) <= 2 * errorRate(this.#recent)) return undefined;
    if (wasBroken && this.#recent.requests === 0) return undefined;
    // the history may hold an earlier outage
    const text = isClearlyWorse(visits, this.#recent, SIGNIFICANCE.early)
      ? errorsText(visits, this.#recent)
      : compareWithBefore([visits], sum(this.#history, this.#recent), "last")?.text;
    const isOngoing = successesSince === 0;
    const graceMs = backend === "listening" ? GRACE_MS.usual : GRACE_MS.startup;
    const hasLasted = (isOngoing ? now : last) >= first + graceMs;
    if (!text || visits.errors < MIN_ERRORS.early) {
      // Too few errors for a verdict, but the probation must not pass just as they begin.
      const usual = sum(this.#history, this.#recent);
      const isNew = errorRate(visits) > 2 * errorRate(usual);
      return isNew && isOngoing && !hasLasted
        ? { text: errorsText(visits, usual), kind: "ongoing" }
        : undefined;
    }
    // The backend may have started listening since the last request.
    if (hasLasted && backend === "unknown" && now >= last + GRACE_MS.usual) return { text, kind: "unclear" };
    return { text, kind: hasLasted ? "final" : isOngoing ? "ongoing" : "unclear" };
  }
}
