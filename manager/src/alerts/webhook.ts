import { messageOf } from "@creel/shared";
import { agentFor, type Proxies, withoutPasswords } from "../outbound.ts";

const TIMEOUT_MS = 10_000;

/** A request to a user's URL; without a body it is a GET. */
export interface WebhookRequest {
  url: string;
  headers: Record<string, string>;
  body?: string;
}

/** Resolves with why the request has failed, or with "". The text contains nothing of the URL's path, which is secret. */
export type CallWebhook = (request: WebhookRequest, signal: AbortSignal) => Promise<string>;

/** Follows no redirect and reads no body. */
export function webhookCaller(proxies: () => Proxies): CallWebhook {
  return (request, signal) => callWebhook(request, signal, proxies());
}

async function callWebhook(
  { url, headers, body }: WebhookRequest,
  signal: AbortSignal,
  proxies: Proxies,
): Promise<string> {
  const timeout = AbortSignal.timeout(TIMEOUT_MS);
  try {
    const target = new URL(url);
    const { request } = process.getBuiltinModule(target.protocol === "https:" ? "node:https" : "node:http");
    const status = await new Promise<number>((resolve, reject) => {
      const options = {
        method: body === undefined ? "GET" : "POST",
        headers: { "user-agent": "Creel", ...headers },
        agent: agentFor(target, proxies),
        signal: AbortSignal.any([signal, timeout]),
      };
      request(target, options, (response) => {
        resolve(response.statusCode!);
        response.destroy();
      })
        .on("error", reject)
        .on("close", () => reject(new Error("it closed the connection without an answer")))
        .end(body);
    });
    if (status >= 200 && status < 300) return "";
    return status >= 300 && status < 400
      ? `it redirects (status ${status}): use the address that it leads to`
      : `it answers with status ${status}`;
  } catch (error) {
    if (timeout.aborted) return `no answer within ${TIMEOUT_MS / 1000} s`;
    // for a name with several addresses, the error has only a code
    const text = messageOf(error) || String((error as NodeJS.ErrnoException).code);
    return withoutPasswords(text).trim().slice(0, 300);
  }
}
