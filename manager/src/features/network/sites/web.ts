import { lookup } from "node:dns/promises";
import type { IncomingMessage } from "node:http";
import { CreelError } from "@creel/shared";
import { agentFor, type Proxies, sendRequest, withoutPasswords } from "../../../cluster/outbound.ts";

const MAX_BODY_BYTES = 1 << 20;

export interface WebRequest {
  url: string;
  method: "GET" | "HEAD" | "POST" | "DELETE";
  headers: Record<string, string>;
  body?: string;
  /** PEM: the root certificates to trust; empty for the defaults. */
  ca?: string;
  /** Marks a name check against the cluster's own addresses, which bypasses the HTTP proxy and certificate verification. */
  isCheck?: boolean;
  timeoutMs: number;
  signal?: AbortSignal;
}

export interface WebResponse {
  status: number;
  headers: Record<string, string | undefined>;
  body: string;
}

/** Outbound HTTP and DNS resolution, for ACME and DNS providers. */
export interface Web {
  /** Does not follow redirects. */
  request(request: WebRequest): Promise<WebResponse>;
  /** The addresses of a name. */
  resolve(host: string): Promise<string[]>;
}

/** The production implementation. */
export const systemWeb = (proxies: () => Proxies): Web => ({
  resolve: async (host) => (await lookup(host, { all: true })).map(({ address }) => address),
  async request({ url, method, headers, body, ca, isCheck, timeoutMs, signal }) {
    const timeout = AbortSignal.timeout(timeoutMs);
    const options = { method, headers, signal: signal ? AbortSignal.any([signal, timeout]) : timeout };
    try {
      const target = new URL(url);
      const connection =
        url.startsWith("https:") && !isCheck ? { agent: agentFor(target, proxies(), ca) } : { agent: false };
      const tls = isCheck && { servername: headers.host, rejectUnauthorized: false };
      const response = await sendRequest(target, { ...options, ...connection, ...tls }, body);
      const fields = Object.entries(response.headers).map(([name, value]) => [name, String(value)]);
      return {
        status: response.statusCode!,
        headers: Object.fromEntries(fields),
        body: await bodyOf(response),
      };
    } catch (error) {
      if (timeout.aborted) throw new CreelError("timeout", { what: new URL(url).host, ms: timeoutMs });
      if (error instanceof Error && error.message.includes("@"))
        error.message = withoutPasswords(error.message);
      throw error;
    }
  },
});

/** Undefined if the body is not JSON. */
export function jsonBody<T>({ body }: WebResponse): T | undefined {
  try {
    return JSON.parse(body);
  } catch {
    // the error page of a gateway, which the caller reports by its status
    return undefined;
  }
}

async function bodyOf(response: IncomingMessage): Promise<string> {
  const chunks: Buffer[] = [];
  let length = 0;
  for await (const chunk of response as AsyncIterable<Buffer>) {
    length += chunk.length;
    if (length > MAX_BODY_BYTES) break;
    chunks.push(chunk);
  }
  return Buffer.concat(chunks).toString();
}
