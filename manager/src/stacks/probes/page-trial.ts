import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Check, Page } from "@creel/shared/gen/cluster/v1/probation.ts";
import { policyOf } from "@creel/shared/policy";
import type { Result } from "./comparison.ts";
import { loadPage, type Site } from "./page.ts";
import {
  isBroken,
  isMuchSlower,
  mayBeStarting,
  pageError,
  pageRegression,
  pageWarnings,
} from "./page-comparison.ts";

/** A page is broken or slow only if it is so this often in a row. */
const ATTEMPTS = 3;

/** One page of the new version. */
export interface PageTrial {
  service: Service;
  check: Check;
  site: Site;
  /** Absent if no old task runs. */
  oldSite: Site | undefined;
  before: Page | undefined;
  needsAssets: boolean;
  isYoung: boolean;
}

/** Judges a page's redirects and assets. Its first response is left to comparison.ts, which sends enough requests for statistics. */
export async function tryPage(trial: PageTrial): Promise<Result> {
  const { check, site, oldSite, before, needsAssets } = trial;
  for (let attempt = 1; ; attempt++) {
    const page = await loadPage(site);
    if (!page) return { kind: "unasked" };
    const error = pageError(check, page, before);
    if (error && page.location === "") return { kind: "good" };
    const text = before
      ? pageRegression(check, page, before, needsAssets)
      : isPlain(trial)
        ? error
        : undefined;
    if (!text && error) return before ? { kind: "shared", text: error } : { kind: "good" };
    const isFixed = !text && before && isBroken(check, before) && page.status < 400;
    const old = (text || isFixed) && oldSite ? await loadPage(oldSite) : undefined;
    if (!text) return { kind: isFixed && (!old || isBroken(check, old)) ? "better" : "good" };
    if (old && !pageRegression(check, page, old, needsAssets)) return { kind: "shared", text };
    if (attempt === ATTEMPTS)
      return { kind: trial.isYoung && mayBeStarting(page) ? "starting" : "worse", text };
  }
}

/** A probe lacks the headers that a route's rules and logins add. Without an old version, its errors may be due to that. */
function isPlain({ service }: PageTrial): boolean {
  return policyOf(service.spec).routes.every(({ rules, basicAuth }) => !rules && basicAuth === "");
}

/** For the end of the probation, when caches are warm. */
export async function warningsOf({
  service,
  check,
  site,
  before,
}: Pick<PageTrial, "service" | "check" | "site" | "before">): Promise<string[]> {
  for (let attempt = 1; ; attempt++) {
    const page = await loadPage(site);
    if (!page) return [];
    if (isMuchSlower(page, before) && attempt < ATTEMPTS) continue;
    const unjudged = before ? undefined : pageError(check, page);
    return [
      ...pageWarnings(check, page, before, policyOf(service.spec).checkPath !== undefined),
      ...(unjudged ? [unjudged] : []),
    ].map((text) => `WARNING: service ${service.spec.name} ${text}`);
  }
}
