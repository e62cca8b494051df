// Loads a page as a browser would: follows redirects within the site, and fetches the page's own scripts and styles.
import { type Clock, type Millis, sleep } from "@creel/shared";
import { type Answer, Page } from "@creel/shared/gen/cluster/v1/probation.ts";

/** As in browsers. */
const MAX_REDIRECTS = 20;
const MAX_ASSETS = 20;
const MAX_COOKIES = 20;
const MAX_PATH = 200;
const BASELINE_ATTEMPTS = 3;
/** The pause between two loads of a page from one task, and the pause if it has a rate limit. */
export const INTERVAL_MS = 1_000;
const RATE_LIMITED_MS = 10_000;
/** How long a load may wait for the end of a probation: two probes' loads may be ahead of it. */
const MAX_DEFERRAL_MS = 3 * INTERVAL_MS;
const REDIRECTS = [301, 302, 303, 307, 308];

/** Resolves with undefined if the task cannot be probed. */
export type Send = (request: { loads: "page" | "asset"; cookie: string }) => Promise<Answer | undefined>;

/** A page's URL, and the functions that send its requests to tasks. */
export interface Site {
  /** Names the page and its task. */
  key: string;
  url: URL;
  send: Send;
  /** Undefined for a URL outside the site, which is never requested. */
  senderFor(url: URL): Send | undefined;
}

/** The loads of one page from one task. */
interface Queue {
  free?: Promise<void>;
  /** When `free` resolves, if the waiting loads take no time. */
  freeAt: Millis;
  pause: Millis;
  hasWorked?: boolean;
}

/** Serializes and rate-limits the page loads of all probes of a deployment, so that they do not overload a task. */
export class PageLoader {
  readonly #clock: Clock;
  readonly #queues = new Map<string, Queue>();
  readonly #baselines = new Map<string, Promise<Page | undefined>>();
  readonly #finalLoads = new Map<string, Promise<Page | undefined>>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Loads a page of the old version. Probes share a plain success, since a second load would wait for the pause. */
  async baseline(site: Site, mustReload = false): Promise<Page | undefined> {
    const key = `${site.key} ${site.url}`;
    const earlier = this.#baselines.get(key);
    if (earlier) {
      // The probe that started a load reports its error.
      const shared = await earlier.catch(() => undefined);
      const isPlainSuccess = shared?.status === 200 && !shared.location;
      if (isPlainSuccess && !mustReload) return shared;
    }
    const loading = this.load(site);
    this.#baselines.set(key, loading);
    let page = await loading;
    // Retry errors: a baseline wrongly recorded as broken would excuse all later errors.
    for (let attempt = 1; attempt < BASELINE_ATTEMPTS; attempt++) {
      if (!page || page.status < 500) break;
      page = await this.load(site);
    }
    return page;
  }

  /**
   * Loads a page that has worked so far, during a probation that ends at `until`. The pause after a load must not delay the
   * final check, so a load shortly before the end waits for it. The probes then share that load, unless it shows an error.
   */
  async monitor(site: Site, withAssets: boolean, until: Millis): Promise<Page | undefined> {
    const now = this.#clock.now();
    const startsAt = Math.max(now, this.#queues.get(site.key)?.freeAt ?? 0);
    const isNearEnd = until > 0 && startsAt + INTERVAL_MS > until && until - now <= MAX_DEFERRAL_MS;
    if (!isNearEnd) return await this.load(site, withAssets);
    if (now < until) await sleep(this.#clock, until - now);
    const key = `${site.key} ${site.url} ${until}`;
    const earlier = this.#finalLoads.get(key);
    if (!earlier) {
      const loading = this.load(site);
      this.#finalLoads.set(key, loading);
      return await loading.finally(() => this.#clock.after(INTERVAL_MS, () => this.#finalLoads.delete(key)));
    }
    // The probe that started a load reports its error.
    const shared = await earlier.catch(() => undefined);
    const works = shared && shared.status > 0 && shared.status < 500;
    return works ? shared : await this.load(site);
  }

  /** Undefined if a task could not be probed. */
  async load(site: Site, withAssets = true): Promise<Page | undefined> {
    const queue = this.#queues.getOrInsert(site.key, { freeAt: 0, pause: INTERVAL_MS });
    queue.freeAt = Math.max(queue.freeAt, this.#clock.now()) + queue.pause;
    const [previous, own] = [queue.free, Promise.withResolvers<void>()];
    queue.free = own.promise;
    await previous;
    try {
      let page = await loadPage(site, withAssets);
      // nginx's rate limiter returns 503. Retrying after a pause distinguishes that from an outage.
      if (page?.status === 503 && queue.hasWorked) {
        await sleep(this.#clock, RATE_LIMITED_MS);
        page = await loadPage(site, withAssets);
        queue.pause = page?.status === 503 ? INTERVAL_MS : RATE_LIMITED_MS;
      }
      queue.hasWorked = page && page.status > 0 && page.status < 500;
      return page;
    } finally {
      queue.freeAt = Math.max(queue.freeAt, this.#clock.now() + queue.pause);
      this.#clock.after(queue.pause, own.resolve);
    }
  }
}

async function loadPage(site: Site, withAssets: boolean): Promise<Page | undefined> {
  const cookies = new Map<string, string>();
  const cookie = (): string => [...cookies.values()].slice(-MAX_COOKIES).join("; ");
  const shown = ({ host, origin, pathname }: URL): string =>
    `${host === site.url.host ? "" : origin}${pathname}`.slice(0, MAX_PATH);
  let { url, send } = site;
  let ms = 0;
  for (let redirects = 0; ; redirects++) {
    const response = await send({ loads: "page", cookie: cookie() });
    if (!response) return undefined;
    const { status, content } = response;
    ms += content?.ms ?? 0;
    for (const each of content?.cookies ?? []) cookies.set(each.slice(0, each.indexOf("=")), each);
    const next =
      REDIRECTS.includes(status) && content?.location ? URL.parse(content.location, url.href) : null;
    const sendNext = next && site.senderFor(next);
    if (next && sendNext && redirects < MAX_REDIRECTS) {
      [url, send] = [next, sendNext];
      continue;
    }
    const base = URL.parse(content?.base ?? "", url.href) ?? url;
    const assets = withAssets && status === 200 ? (content?.assets ?? []) : [];
    const urls = assets.flatMap((asset) => URL.parse(asset, base.href) ?? []);
    const missing = await missingAssets(site, urls, cookie());
    const location = redirects === 0 && !next ? "" : shown(next ?? url);
    return Page.fromPartial({
      location,
      status,
      loops: Boolean(sendNext),
      missing: missing.map(shown),
      assets: assets.length,
      ms,
      isHealthy: response.isHealthy,
    });
  }
}

async function missingAssets(site: Site, assets: URL[], cookie: string): Promise<URL[]> {
  // Cloudflare serves this folder itself
  const own = assets
    .filter((url) => site.senderFor(url) && !url.pathname.startsWith("/cdn-cgi/"))
    .slice(0, MAX_ASSETS);
  const missing: URL[] = [];
  for (const url of own) {
    const response = await site.senderFor(url)?.({ loads: "asset", cookie });
    // the server hangs, or limits the rate of requests
    if (response && [0, 429, 503].includes(response.status)) break;
    if (isMissing(response)) missing.push(url);
  }
  return missing;
}

/** The server of a single-page application responds to any unknown path with its index.html. */
function isMissing(response: Answer | undefined): boolean {
  const { status = 0, content } = response ?? {};
  return (
    [403, 404, 410].includes(status) || status >= 500 || (status === 200 && content?.isDocument === true)
  );
}
