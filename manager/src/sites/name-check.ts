// Whether a name leads to the cluster: asked before each order, as authorities allow few failed attempts.
import { createHash } from "node:crypto";
import { isIPv6 } from "node:net";
import { messageOf } from "@creel/shared";
import type { ProxyChallenge } from "@creel/shared/gen/cluster/v1/routes.ts";
import type { Web } from "./web.ts";

const TIMEOUT_MS = 5_000;
const MAX_ADDRESSES = 64;

/** A challenge that the proxies of this cluster always answer, and those of no other. */
export function probeOf(clusterId: string): ProxyChallenge {
  const digest = (purpose: string) =>
    createHash("sha256").update(`${purpose} ${clusterId}`).digest("base64url");
  return { token: `creel-${digest("token")}`, answer: digest("answer") };
}

/** Asks each address of the name for the challenge, as an authority would. Returns what is wrong; empty if all answer it. */
export async function checkName(web: Web, host: string, { token, answer }: ProxyChallenge): Promise<string> {
  const codeOf = (error: unknown) => (error as NodeJS.ErrnoException).code ?? "";
  let addresses: string[];
  try {
    addresses = [...new Set(await web.resolve(host))].slice(0, MAX_ADDRESSES);
  } catch (error) {
    return `the DNS has no address for ${host} (${codeOf(error)}): add a record that leads to a node`;
  }
  const hasIpv4 = addresses.some((address) => !isIPv6(address));
  async function ask(address: string): Promise<string> {
    const url = `http://${isIPv6(address) ? `[${address}]` : address}/.well-known/acme-challenge/${token}`;
    try {
      const { status, body } = await web.request({
        url,
        method: "GET",
        headers: { host },
        timeoutMs: TIMEOUT_MS,
      });
      if (status === 200 && body === answer) return "";
      return `${host} leads to ${address}, where port 80 is not this cluster's (it answers with status ${status})`;
    } catch (error) {
      // this machine may have no IPv6, although the nodes have
      if (
        isIPv6(address) &&
        hasIpv4 &&
        ["ENETUNREACH", "EADDRNOTAVAIL", "EAFNOSUPPORT"].includes(codeOf(error))
      )
        return "";
      return `${host} leads to ${address}, where port 80 does not answer (${messageOf(error)})`;
    }
  }
  return (await Promise.all(addresses.map(ask))).find(Boolean) ?? "";
}
