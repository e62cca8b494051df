import http, { type Agent, type IncomingHttpHeaders, type IncomingMessage } from "node:http";
import https from "node:https";
import { buffer } from "node:stream/consumers";
import { type HTMLElement, parse } from "node-html-parser";
import { CookieJar } from "tough-cookie";

const TIMEOUT_MS = 120_000;
const MAX_REDIRECTS = 10;
const ASSETS = "script[src], link[rel=stylesheet], link[rel=modulepreload]";

/** A response, after all redirects. */
export interface Reply {
  status: number;
  url: URL;
  headers: IncomingHttpHeaders;
  body: Buffer;
  text: string;
}

export interface RequestOptions {
  /** Default: POST with a body, otherwise GET. */
  method?: string;
  headers?: Record<string, string>;
  body?: string | URLSearchParams | FormData;
  /** Statuses of 400 or more that are not errors. */
  accept?: number[];
}

/** An HTTP or HTTPS client of one site that keeps cookies and follows redirects. It never retries. */
export class Visitor {
  readonly origin: string;
  /** Reaches the site by its host name, for WebSocket clients. */
  readonly agent: Agent;
  readonly address: () => string;
  /** When it sent its last request. */
  waitingSince = Infinity;
  readonly #protocol: typeof http | typeof https;
  readonly #cookies = new CookieJar();

  /** `address` stands in for the DNS. */
  constructor(origin: string, address: () => string) {
    this.origin = origin;
    this.address = address;
    this.#protocol = origin.startsWith("https:") ? https : http;
    const options: https.AgentOptions = {
      keepAlive: true,
      rejectUnauthorized: false,
      lookup: (_host, { all }, done) => done(null, all ? [{ address: address(), family: 4 }] : address(), 4),
    };
    this.agent = new this.#protocol.Agent(options);
  }

  /** Rejects on an error status, a redirect loop, a redirect to another site, or a timeout. */
  async request(path: string, options: RequestOptions = {}): Promise<Reply> {
    let url = new URL(path, this.origin);
    let sent = { method: options.body === undefined ? "GET" : "POST", ...options };
    for (let redirects = 0; redirects <= MAX_REDIRECTS; redirects++) {
      if (url.origin !== this.origin) throw new Error(`${path} leads to another site: ${url}`);
      const what = `${sent.method} ${url.pathname}`;
      const reply = await this.#send(url, sent).catch((error: Error) => {
        throw new Error(`${what}: ${error.message}`);
      });
      const { status, headers } = reply;
      if (status >= 400 && !options.accept?.includes(status)) throw new Error(`${what}: status ${status}`);
      if (status < 300 || status >= 400 || !headers.location) return reply;
      url = new URL(headers.location, url);
      if (status < 307) sent = { method: "GET" };
    }
    throw new Error(`${path}: redirect loop`);
  }

  /** Loads a page with the site's own scripts and styles. */
  async page(
    path: string,
    options?: RequestOptions,
  ): Promise<Reply & { assets: Reply[]; document: HTMLElement }> {
    const reply = await this.request(path, options);
    const document = parse(reply.text);
    const assets: Reply[] = [];
    for (const { attributes } of document.querySelectorAll(ASSETS)) {
      const url = new URL(attributes.src ?? attributes.href ?? "", reply.url);
      if (url.origin !== this.origin) continue;
      const asset = await this.request(url.href);
      if (asset.headers["content-type"]?.startsWith("text/html"))
        throw new Error(`GET ${url.pathname}: HTML instead of the asset`);
      assets.push(asset);
    }
    return { ...reply, assets, document };
  }

  /** Closes its connections. The cookies stay. */
  close(): void {
    this.waitingSince = Date.now();
    this.agent.destroy();
  }

  async #send(url: URL, { method, headers, body }: RequestOptions): Promise<Reply> {
    this.waitingSince = Date.now();
    const encoded = new Response(body);
    const content = Buffer.from(await encoded.arrayBuffer());
    const cookie = await this.#cookies.getCookieString(url.href);
    const options = {
      method,
      hostname: this.address(),
      agent: this.agent,
      signal: AbortSignal.timeout(TIMEOUT_MS),
      headers: {
        host: url.host,
        ...(cookie && { cookie }),
        ...Object.fromEntries(encoded.headers),
        ...headers,
      },
    };
    const response = await new Promise<IncomingMessage>((resolve, reject) =>
      this.#protocol.request(url, options, resolve).on("error", reject).end(content),
    );
    for (const each of response.headers["set-cookie"] ?? [])
      await this.#cookies.setCookie(each, url.href, { ignoreError: true });
    const received = await buffer(response);
    return {
      status: response.statusCode ?? 0,
      url,
      headers: response.headers,
      body: received,
      text: received.toString(),
    };
  }
}
