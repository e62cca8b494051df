// Checks that a name points to this cluster. This runs before each order, because CAs allow few failed validations.
import { createHash } from "node:crypto";
import { isIPv6 } from "node:net";
import { messageOf } from "@creel/shared";
import type { ProxyChallenge } from "@creel/shared/gen/cluster/v1/routes.ts";
import type { Web, WebResponse } from "./web.ts";

const TIMEOUT_MS = 5_000;
const MAX_ADDRESSES = 64;
/** As many as Let's Encrypt follows. */
const MAX_REDIRECTS = 10;

/** A permanent challenge that only this cluster's proxies serve. */
export function probeOf(clusterId: string): ProxyChallenge {
  const digest = (purpose: string) =>
    createHash("sha256").update(`${purpose} ${clusterId}`).digest("base64url");
  return { token: `creel-${digest("token")}`, answer: digest("answer") };
}

/** The result of requesting a challenge from each address of a name. */
export interface NameCheck {
  /** With `some`, the CA may still pick a working address. `no-address` means that the name does not resolve. */
  servedBy: "all" | "some" | "none" | "no-address";
  /** Empty if all addresses serve the challenge. */
  problem: string;
}

const codeOf = (error: unknown): string => (error as NodeJS.ErrnoException).code ?? "";

/** Requests the challenge from each address of the name, as a CA would. */
export async function checkName(web: Web, host: string, challenge: ProxyChallenge): Promise<NameCheck> {
  let addresses: string[];
  try {
    addresses = [...new Set(await web.resolve(host))].slice(0, MAX_ADDRESSES);
  } catch (error) {
    const problem = `${host} does not resolve (${codeOf(error)}): add a DNS record that points to a node`;
    return { servedBy: "no-address", problem };
  }
  const hasIpv4 = addresses.some((address) => !isIPv6(address));
  async function problemOf(address: string): Promise<string[]> {
    try {
      const { status, body, redirect } = await fetchChallenge(web, host, address, challenge.token);
      if (status === 200 && body === challenge.answer) return [""];
      const what = redirect ? `port 80 redirects to ${redirect}, which` : "port 80";
      return [
        `${host} resolves to ${address}, where ${what} is not served by this cluster (it responds with status ${status})`,
      ];
    } catch (error) {
      // this machine may lack IPv6 even though the nodes have it
      const isUnroutable = ["ENETUNREACH", "EADDRNOTAVAIL", "EAFNOSUPPORT"].includes(codeOf(error));
      if (isUnroutable && isIPv6(address) && hasIpv4) return [];
      return [`${host} resolves to ${address}, where port 80 does not respond (${messageOf(error)})`];
    }
  }
  const problems = (await Promise.all(addresses.map(problemOf))).flat();
  const problem = problems.find(Boolean) ?? "";
  return { servedBy: problem === "" ? "all" : problems.includes("") ? "some" : "none", problem };
}

/**
 * Follows redirects to host names on ports 80 and 443 that keep the path. `redirect` is the final origin, or empty without
 * redirects.
 */
async function fetchChallenge(
  web: Web,
  host: string,
  address: string,
  token: string,
): Promise<WebResponse & { redirect: string }> {
  const path = `/.well-known/acme-challenge/${token}`;
  let [target, targetAddress] = [new URL(`http://${host}${path}`), address];
  for (let redirects = 0; ; redirects++) {
    const url = `${target.protocol}//${isIPv6(targetAddress) ? `[${targetAddress}]` : targetAddress}${path}`;
    const headers = { host: target.hostname };
    const response = await web.request({ url, method: "GET", headers, isCheck: true, timeoutMs: TIMEOUT_MS });
    const { location } = response.headers;
    const next =
      response.status >= 300 && response.status < 400 && location ? URL.parse(location, target) : null;
    const isFollowed =
      next?.pathname === path &&
      /^https?:$/.test(next.protocol) &&
      next.port === "" &&
      !/^[\d.]+$|^\[/.test(next.hostname);
    if (!isFollowed || redirects === MAX_REDIRECTS)
      return { ...response, redirect: redirects > 0 ? target.origin : "" };
    if (next.hostname !== target.hostname)
      targetAddress = (await web.resolve(next.hostname))[0] ?? targetAddress;
    target = next;
  }
}
