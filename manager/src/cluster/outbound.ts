// HTTP proxy selection and credential redaction for a manager's outbound connections, such as webhooks and ACME.
import { Agent as HttpAgent, request as httpRequest, type IncomingMessage } from "node:http";
import { Agent as HttpsAgent, request as httpsRequest, type RequestOptions } from "node:https";
import { BlockList, isIP } from "node:net";
import { CreelError, type Millis } from "@creel/shared";
import type { RegistryOptions } from "@creel/shared/gen/engine/v1/engine.ts";

/** The node's outbound HTTP proxy settings. */
export type Proxies = Pick<RegistryOptions, "httpProxy" | "httpsProxy" | "noProxy">;

export const NO_PROXIES: Proxies = { httpProxy: "", httpsProxy: "", noProxy: "" };

/** Creates the HTTP agent for one request. `ca` overrides the trusted roots. */
export function agentFor(url: URL, proxies: Proxies, ca?: string): HttpAgent {
  const proxy = proxyFor(url, proxies);
  if (proxy.startsWith("socks"))
    throw new CreelError("unsupported", {
      message: `only registries can be reached through a SOCKS proxy: add ${url.hostname} to no-proxy`,
    });
  const options = { proxyEnv: { HTTP_PROXY: proxy, HTTPS_PROXY: proxy }, ...(ca && { ca }) };
  return url.protocol === "https:" ? new HttpsAgent(options) : new HttpAgent(options);
}

/** Resolves when the response's headers have arrived. Does not follow redirects. */
export function sendRequest(url: URL, options: RequestOptions, body?: string): Promise<IncomingMessage> {
  const request = url.protocol === "https:" ? httpsRequest : httpRequest;
  return new Promise((resolve, reject) => {
    request(url, options, resolve)
      .on("error", reject)
      .on("close", () => reject(new Error("it closed the connection without a response")))
      .end(body);
  });
}

/** `Retry-After` holds seconds or a date. A date is compared with the response's `Date` header, if any, to cancel clock skew. */
export function retryAfterMs(
  headers: { "retry-after"?: string; date?: string },
  now: Millis,
): Millis | undefined {
  const { "retry-after": value = "", date = "" } = headers;
  const ms = /^[\d.]+$/.test(value) ? Number(value) * 1000 : Date.parse(value) - (Date.parse(date) || now);
  return Number.isNaN(ms) ? undefined : Math.max(ms, 0);
}

/** The base environment of a program that makes outbound connections. */
export function proxyEnvironment({ httpProxy, httpsProxy, noProxy }: Proxies): NodeJS.ProcessEnv {
  return { PATH: process.env.PATH, HTTP_PROXY: httpProxy, HTTPS_PROXY: httpsProxy, NO_PROXY: noProxy };
}

/** The URL of the proxy, by the engine's rules, which differ from Node's; empty if there is none. */
export function proxyFor(url: URL, { httpProxy, httpsProxy, noProxy }: Proxies): string {
  const [proxy, defaultPort] = url.protocol === "https:" ? [httpsProxy, "443"] : [httpProxy, "80"];
  const host = url.hostname.replace(/^\[|\]$/g, "");
  const entries = [...noProxy.toLowerCase().split(","), "localhost", "127.0.0.0/8", "::1"];
  const isExempt = entries.some((entry) => matchesNoProxyEntry(entry.trim(), host, url.port || defaultPort));
  if (proxy === "" || isExempt) return "";
  return proxy.includes("://") ? proxy : `http://${proxy}`;
}

/** Strips credentials from URLs in `text`: Node's error messages include the proxy URL. */
export function withoutPasswords(text: string): string {
  return text.replace(/:\/\/[^\s/]*@/g, "://");
}

/** Replaces the values of a DNS provider's variables by their names. */
export function withoutCredentials(text: string, environment: Record<string, string>): string {
  const credentials = Object.entries(environment)
    .filter(([name, value]) => value !== "" && !/(_TIMEOUT|_INTERVAL|_TTL|SERVER|_ALGORITHM)$/.test(name))
    .sort(([, a], [, b]) => b.length - a.length);
  let output = withoutPasswords(text);
  for (const [name, value] of credentials)
    for (const form of [value, encodeURIComponent(value), JSON.stringify(value).slice(1, -1)])
      output = output.replaceAll(form, `$${name}`);
  return output;
}

function matchesNoProxyEntry(entry: string, host: string, port: string): boolean {
  const [, name = entry, entryPort = port] = /^\[?([^:\]]*|.*(?=\]))\]?(?::(\d+))?$/.exec(entry) ?? [];
  if (name === "" || entryPort !== port) return false;
  if (name === "*") return true;
  const [address = "", bits] = name.split("/");
  const version = isIP(address);
  if (version === 0) return !isIP(host) && (host === name || host.endsWith(`.${name.replace(/^\*?\./, "")}`));
  const [family, allBits] = version === 4 ? (["ipv4", 32] as const) : (["ipv6", 128] as const);
  const length = Number(bits ?? allBits);
  if (isIP(host) !== version || !Number.isInteger(length) || length < 0 || length > allBits) return false;
  const subnet = new BlockList();
  subnet.addSubnet(address, length, family);
  return subnet.check(host, family);
}
