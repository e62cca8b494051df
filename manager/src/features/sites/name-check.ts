// Whether a name leads to the cluster: asked before each order, as authorities allow few failed attempts.
import { createHash } from "node:crypto";
import { isIPv6 } from "node:net";
import { messageOf } from "@creel/shared";
import type { ProxyChallenge } from "@creel/shared/gen/cluster/v1/routes.ts";
import type { Web, WebResponse } from "./web.ts";

const TIMEOUT_MS = 5_000;
const MAX_ADDRESSES = 64;
/** As many as Let's Encrypt follows. */
const MAX_REDIRECTS = 10;

/** A challenge that the proxies of this cluster always answer, and those of no other. */
export function probeOf(clusterId: string): ProxyChallenge {
  const digest = (purpose: string) =>
    createHash("sha256").update(`${purpose} ${clusterId}`).digest("base64url");
  return { token: `creel-${digest("token")}`, answer: digest("answer") };
}

/** How a name's addresses answer a challenge. */
export interface NameCheck {
  /** `some`: an authority may pick an address that answers. `no-address`: the DNS has none. */
  answered: "all" | "some" | "none" | "no-address";
  /** What is wrong; empty if all answer. */
  problem: string;
}

const codeOf = (error: unknown): string => (error as NodeJS.ErrnoException).code ?? "";

/** Asks each address of the name for the challenge, as an authority would. */
export async function checkName(web: Web, host: string, challenge: ProxyChallenge): Promise<NameCheck> {
  let addresses: string[];
  try {
    addresses = [...new Set(await web.resolve(host))].slice(0, MAX_ADDRESSES);
  } catch (error) {
    const problem = `${host} does not resolve (${codeOf(error)}): add a DNS record that points to a node`;
    return { answered: "no-address", problem };
  }
  const hasIpv4 = addresses.some((address) => !isIPv6(address));
  async function problemOf(address: string): Promise<string[]> {
    try {
      const { status, body, redirect } = await ask(web, host, address, challenge.token);
      if (status === 200 && body === challenge.answer) return [""];
      const what = redirect ? `port 80 redirects to ${redirect}, which` : "port 80";
      return [
        `${host} resolves to ${address}, where ${what} is not served by this cluster (it responds with status ${status})`,
      ];
    } catch (error) {
      // this machine may have no IPv6, although the nodes have
      const isUntried =
        isIPv6(address) &&
        hasIpv4 &&
        ["ENETUNREACH", "EADDRNOTAVAIL", "EAFNOSUPPORT"].includes(codeOf(error));
      return isUntried
        ? []
        : [`${host} resolves to ${address}, where port 80 does not respond (${messageOf(error)})`];
    }
  }
  const problems = (await Promise.all(addresses.map(problemOf))).flat();
  const problem = problems.find(Boolean) ?? "";
  return { answered: problem === "" ? "all" : problems.includes("") ? "some" : "none", problem };
}

/** Follows redirects to names on the ports 80 and 443, as long as they keep the path. `redirect`: the origin that has answered. */
async function ask(
  web: Web,
  host: string,
  address: string,
  token: string,
): Promise<WebResponse & { redirect: string }> {
  const path = `/.well-known/acme-challenge/${token}`;
  let [target, at] = [new URL(`http://${host}${path}`), address];
  for (let redirects = 0; ; redirects++) {
    const url = `${target.protocol}//${isIPv6(at) ? `[${at}]` : at}${path}`;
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
    if (next.hostname !== target.hostname) at = (await web.resolve(next.hostname))[0] ?? at;
    target = next;
  }
}
