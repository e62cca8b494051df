import { retryAfterMs } from "../../../../cluster/outbound.ts";
import { jsonBody, type WebRequest } from "../../sites/web.ts";
import { type ProviderContext, RateLimited, TIMEOUT_MS } from "./provider.ts";

/** Default and maximum delay after status 429. */
const RATE_LIMIT_MS = { usual: 30_000, longest: 600_000 };

/** How Cloudflare and Hetzner report errors. */
interface Envelope {
  success?: boolean;
  errors?: { message: string }[];
  error?: { message: string };
}

/** Sends a request, and throws unless it succeeds. */
export type JsonApi = <T>(method: WebRequest["method"], path: string, body?: object) => Promise<T>;

/** A client for a provider's HTTP API. */
export function jsonApi(
  { web, signal, clock }: ProviderContext,
  base: string,
  credentials: Record<string, string>,
): JsonApi {
  return async <T>(method: WebRequest["method"], path: string, body?: object): Promise<T> => {
    const url = base.replace(/\/$/, "") + path;
    const headers = { ...credentials, "user-agent": "creel", "content-type": "application/json" };
    const request = { url, method, headers, body: body && JSON.stringify(body) };
    const response = await web.request({ ...request, timeoutMs: TIMEOUT_MS, signal });
    if (response.status === 429) {
      const waitMs = retryAfterMs(response.headers, clock.now()) || RATE_LIMIT_MS.usual;
      throw new RateLimited(Math.min(waitMs, RATE_LIMIT_MS.longest));
    }
    const reply = jsonBody<Envelope>(response);
    if (response.status < 300 && reply && reply.success !== false) return reply as T;
    const detail = (reply?.error ?? reply?.errors?.[0])?.message ?? "unexpected response";
    throw new Error(`${new URL(url).host} responds with status ${response.status}: ${detail}`);
  };
}
