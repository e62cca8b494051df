// Serves the dashboard's shared address, behind the proxies. The README has the model.
import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import type { StreamLine } from "@creel/shared/api/dashboard";
import type { OverviewChanges } from "@creel/shared/api/overview";
import type { Unconfirmed } from "@creel/shared/api/status";
import { watchOnce } from "@creel/shared/client/watch";
import { dashboardOf, PROXY_KEY_HEADER, tokenHash } from "@creel/shared/kinds/dashboard";
import { clientOver } from "./client.ts";
import type { Cluster, View } from "./cluster.ts";
import { HttpError, listenerOf, readJson, sendJson, serveFile, servePageRequest } from "./http.ts";
import { LOGIN_ROUTES } from "./passkeys.ts";
import { RateLimit, WINDOW_SECONDS } from "./rate-limit.ts";
import { authenticate, endSession, type Principal, sessionTokenIn } from "./sessions.ts";

const MAX_LOGIN_BODY = 16_384;
const MAX_CONNECTIONS = 4_096;
const SERVER_OPTIONS = {
  requestTimeout: 10_000,
  headersTimeout: 10_000,
  connectionsCheckingInterval: 5_000,
  // longer than the proxy's idle connection timeout
  keepAliveTimeout: 90_000,
  // as much as the proxy accepts, since applications on sibling subdomains can add cookies
  maxHeaderSize: 128 << 10,
};

export class SharedAddress {
  /** Not listening yet. */
  readonly server: Server;
  readonly #cluster: Cluster;
  readonly #limit: RateLimit;
  /** For each open request, a function that aborts it if its user's access has changed. */
  readonly #open = new Set<() => void>();

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
    this.#limit = new RateLimit(cluster.clock);
    this.server = createServer(
      SERVER_OPTIONS,
      listenerOf((request, response) => this.#serve(request, response)),
    );
    this.server.maxConnections = MAX_CONNECTIONS;
  }

  /** To be called after each change of users, logins, the address or `isOutOfDate`. */
  recheck(): void {
    for (const check of this.#open) check();
  }

  async #serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const cluster = this.#cluster;
    const { headers } = request;
    const dashboard = dashboardOf(cluster.view());
    // Local programs can reach this port too, bypassing the allow list and spoofing X-Real-IP.
    if (!dashboard || tokenHash(`${headers[PROXY_KEY_HEADER]}`) !== tokenHash(dashboard.proxyKey))
      throw new HttpError(403, "the dashboard is served only through the cluster's proxy");
    response.setHeader("strict-transport-security", "max-age=31536000");
    const [origin, from] = [`https://${dashboard.host}`, `${headers["x-real-ip"]}`];
    const url = new URL(origin + request.url);
    const route = `${request.method} ${url.pathname}`;
    const token = sessionTokenIn(headers.cookie) ?? "";
    const principalIn = (view: View) => authenticate(view, "sessions", token, cluster.clock.now());
    const [known, login] = [principalIn(cluster.view()), LOGIN_ROUTES.get(route)];

    if ((!known || login) && !this.#limit.admits(from)) {
      response.setHeader("retry-after", WINDOW_SECONDS);
      throw new HttpError(429, "too many requests without a login: try again in a few seconds");
    }
    if (serveFile(request, url.pathname, response)) return;
    if (!isSameOrigin(request, origin)) throw new HttpError(403, "cross-origin requests are not allowed");
    if (login) {
      const body = Object(await readJson(request, MAX_LOGIN_BODY));
      const { json, cookie } = await login({
        cluster,
        view: await cluster.latestView(),
        dashboard,
        from,
        body,
      });
      if (cookie) response.setHeader("set-cookie", cookie);
      return sendJson(response, 200, json ?? {});
    }
    // another manager may have started the session a moment ago
    const principal = known ?? (token === "" ? undefined : principalIn(await cluster.latestView()));
    if (!principal) throw new HttpError(401, "you are not logged in");
    if (route === "POST /api/logout") {
      response.setHeader("set-cookie", await endSession(cluster, token, from));
      return sendJson(response, 200, {});
    }
    if (cluster.isOutOfDate()) {
      if (route !== "GET /api/watch") throw new HttpError(503, "this manager has had no leader for a minute");
      url.search = "";
    }
    const accessOf = (current: Principal | undefined) =>
      current &&
      `${dashboardOf(cluster.view())?.meta.version} ${current.user.stacks} ${cluster.isOutOfDate()}`;
    const granted = accessOf(principal);
    await this.#serveUser(
      principal,
      from,
      () => accessOf(principalIn(cluster.view())) === granted,
      request,
      url,
      response,
    );
  }

  /** Serves a page request as the user, and aborts it once `isUnchanged` returns false. */
  async #serveUser(
    { user, token }: Principal,
    from: string,
    isUnchanged: () => boolean,
    request: IncomingMessage,
    url: URL,
    response: ServerResponse,
  ): Promise<void> {
    const { clock } = this.#cluster;
    const revoked = new AbortController();
    const end = () => {
      revoked.abort();
      response.destroy();
    };
    const check = () => void (isUnchanged() || end());
    const expiry = clock.after(Math.min(token.expiresAt, user.expiresAt) - clock.now(), end);
    this.#open.add(check);
    try {
      check();
      const client = clientOver(() => this.#cluster.connect(user, from), clock, revoked.signal);
      const watch = (signal: AbortSignal) =>
        this.#cluster.isOutOfDate() ? withheld(watchOnce(client, signal)) : watchOnce(client, signal);
      await servePageRequest({ client, watch, author: user.name, hidesValues: true }, request, url, response);
    } finally {
      expiry.cancel();
      this.#open.delete(check);
    }
  }
}

/** Reduces the cluster's changes to which managers respond. */
async function* withheld(lines: AsyncIterable<OverviewChanges>): AsyncGenerator<StreamLine> {
  let Withheld: Unconfirmed | undefined;
  for await (const { Status } of lines) {
    if (Status) Withheld = Status.Unconfirmed;
    if (Withheld) yield { Withheld };
  }
}

/** A sibling subdomain is the same site, so its requests have the cookie. Browsers send no `Origin` with some GET requests. */
function isSameOrigin({ method, headers }: IncomingMessage, origin: string): boolean {
  if ((headers["sec-fetch-site"] ?? "same-origin") !== "same-origin") return false;
  return headers.origin === undefined ? method === "GET" : headers.origin === origin;
}
