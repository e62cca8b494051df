// Detects regressions of a page against its baseline. The messages are predicates, to be prefixed with a task or service name.

import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Check, Page } from "@creel/shared/gen/cluster/v1/probation.ts";
import { policyOf } from "@creel/shared/policy";
import type { PageLoader, Site } from "./page.ts";

export const CHECK_HINT = ". If that response is expected, set another path in the label creel.check";
/** A page counts as slow only after this many slow loads in a row. */
const ATTEMPTS = 3;

/** Smaller differences are noise. */
const SLOWER = { times: 10, ms: 250 };

/** Whether the probe read the response, and has more than its status. */
const wasRead = ({ ms }: Page): boolean => ms > 0;

function isError({ isRoute }: Check, { status }: Page, before: Page | undefined): boolean {
  // An unknown server on a published port need not speak HTTP, and a proxy there may have no site for this request.
  if (!isRoute && !before) return status === 500;
  // 401 and 429 are not errors. On a published port, a server may legitimately reject the probe's hostname.
  const isRejected = isRoute ? status >= 400 && status !== 401 && status !== 429 : status === 404;
  const wasFound = before !== undefined && before.status > 0 && before.status < 400;
  return status === 0 || status >= 500 || (wasFound && isRejected);
}

/** Describes why the page fails, if it does. A status such as 404 counts only if the page worked `before`. */
export function pageError(check: Check, page: Page, before?: Page): string | undefined {
  if (page.loops) return `redirects GET ${check.path} in a loop`;
  if (!isError(check, page, before)) return undefined;
  if (page.location !== "")
    return `redirects GET ${check.path} to ${page.location}, which ${page.status > 0 ? `returns ${page.status}` : "does not respond"}`;
  return page.status > 0
    ? `responds to GET ${check.path} with ${page.status}`
    : `does not respond to GET ${check.path}`;
}

export const isBroken = (check: Check, page: Page): boolean => pageError(check, page, page) !== undefined;

/** Whether the status is typical of a server or upstream that is still starting. */
export const mayBeStarting = ({ status }: Page): boolean => [0, 502, 503, 504].includes(status);

/** Describes a failure that the baseline did not have. With `needsAssets`, missing assets count as a failure. */
export function pageRegression(
  check: Check,
  page: Page,
  before: Page,
  needsAssets: boolean,
): string | undefined {
  if (isBroken(check, before)) return undefined;
  const hadPage = before.status < 300;
  // After a redirect that could not be followed, nothing is known of the page.
  const isUnknown =
    before.status >= 300 && before.status < 400 && ["", page.location].includes(before.location);
  const error = isUnknown && page.location !== "" ? undefined : pageError(check, page, before);
  return error ?? (needsAssets && hadPage && wasRead(before) ? missingText(check, page, before) : undefined);
}

/** Compares the counts of missing assets, since an asset that was always missing may have a content hash in its name. */
function missingText({ path }: Check, { missing }: Page, before: Page | undefined): string | undefined {
  if (missing.length <= (before?.missing.length ?? 0)) return undefined;
  const paths = missing.filter((each) => !before?.missing.includes(each));
  return `serves ${path} without its scripts or styles: cannot load ${paths.slice(0, 3).join(", ")}`;
}

function isMuchSlower({ ms }: Page, before: Page | undefined): boolean {
  if (before?.status !== 200 || !wasRead(before)) return false;
  return ms >= Math.max(before.ms * SLOWER.times, before.ms + SLOWER.ms);
}

export interface LoadedPage {
  service: Service;
  check: Check;
  /** Absent if no task can be probed. */
  site: Site | undefined;
  page: Page;
  before: Page | undefined;
}

/** Warns of changes that may be intended, but are often mistakes. Called at the end of the probation, when caches are warm. */
export async function pageWarnings(
  { service, check, site, page, before }: LoadedPage,
  pages: PageLoader,
): Promise<string[]> {
  for (let attempt = 1; site && attempt < ATTEMPTS && isMuchSlower(page, before); attempt++)
    page = (await pages.load(site)) ?? page;
  const error = before ? undefined : pageError(check, page);
  const { path } = check;
  const hasMoved =
    before && wasRead(before) && !isBroken(check, before) && ![before.location, ""].includes(page.location);
  const isNotFound = page.status === 404;
  const hasWrongPath = isNotFound && policyOf(service.spec).checkPath !== undefined;
  const hasDeadRedirect = isNotFound && page.location !== "" && before?.status !== 404;
  const hasLostAssets = page.status === 200 && wasRead(page) && page.assets === 0 && Boolean(before?.assets);
  return [
    error && error + CHECK_HINT,
    hasWrongPath &&
      `responds to GET ${path} with 404, so the check proves nothing: correct the label creel.check`,
    hasDeadRedirect && `redirects GET ${path} to ${page.location}, which returns 404`,
    hasMoved && `now redirects GET ${path} to ${page.location}`,
    isMuchSlower(page, before) &&
      `is much slower: GET ${path} takes ${page.ms} ms, and took ${before?.ms} ms before`,
    missingText(check, page, before),
    hasLostAssets && `now serves ${path} without any script or style: it may be an error page`,
  ].flatMap((text) => (text ? `WARNING: service ${service.spec.name} ${text}` : []));
}
