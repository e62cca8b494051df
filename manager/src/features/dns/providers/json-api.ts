import type { WebRequest } from "../../sites/web.ts";
import { type ProviderContext, RateLimited, TIMEOUT_MS } from "./provider.ts";

/** Default and maximum delay after status 429. */
const RATE_LIMIT_SECONDS = { usual: 30, longest: 600 };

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
  { web, signal }: ProviderContext,
  base: string,
  credentials: Record<string, string>,
): JsonApi {
  return async <T>(method: WebRequest["method"], path: string, body?: object): Promise<T> => {
    const url = base.replace(/\/$/, "") + path;
    const headers = { ...credentials, "user-agent": "creel", "content-type": "application/json" };
    const response = await web.request({
      url,
      method,
      headers,
      ...(body && { body: JSON.stringify(body) }),
      timeoutMs: TIMEOUT_MS,
      signal,
    });
    if (response.status === 429)
      throw new RateLimited(
        1000 *
          Math.min(
            Number(response.headers["retry-after"]) || RATE_LIMIT_SECONDS.usual,
            RATE_LIMIT_SECONDS.longest,
          ),
      );
    const reply = parse(response.body);
    if (response.status < 300 && reply && reply.success !== false) return reply as T;
    const detail = (reply?.error ?? reply?.errors?.[0])?.message ?? "unexpected response";
    throw new Error(`${new URL(url).host} responds with status ${response.status}: ${detail}`);
  };
}

function parse(text: string): Envelope | undefined {
  try {
    return JSON.parse(text);
  } catch {
    // the error page of a gateway, which the caller reports by its status
    return undefined;
  }
}
