import { isPrivate, isPublic } from "@creel/shared/public-address";
import { sshTargetOf } from "../../machines/nodes.ts";
import type { Client } from "../../rest/client.ts";
import { sshAddress } from "../../ssh/address.ts";

const MAX_ADDRESSES = 10;

/** For managers in a private network: the public addresses at which ssh reaches them, then their own. Undefined if there are none. */
export async function outsideAddresses(client: Client): Promise<string[] | undefined> {
  if (!client.host.ssh) return undefined;
  const [outside, own]: [string[], string[]] = [[], []];
  for (const node of await client.call("GET /nodes")) {
    const [host, port] = node.ManagerStatus?.Addr.split(":") ?? [];
    if (!host) continue;
    const target = sshTargetOf(node);
    const address = target && isPrivate(host) && (await sshAddress(target, { direct: true }));
    if (address && isPublic(address)) outside.push(`${address}:${Number(port) + 1}`);
    own.push(`${host}:${Number(port) + 1}`);
  }
  return outside.length > 0 ? [...outside, ...own].slice(0, MAX_ADDRESSES) : undefined;
}
