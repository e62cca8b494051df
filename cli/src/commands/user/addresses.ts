import { isPrivate, isPublic } from "@creel/shared/public-address";
import { sshTargetOf } from "../../machines/nodes.ts";
import type { Client } from "../../rest/client.ts";
import { sshAddress } from "../../ssh/address.ts";

const MAX_ADDRESSES = 10;

/**
 * The manager addresses for a user's context when the managers are on a private network: their public SSH addresses first, then
 * the advertised ones. Undefined if no such public address exists.
 */
export async function externalManagerAddresses(client: Client): Promise<string[] | undefined> {
  if (!client.host.ssh) return undefined;
  const [external, advertised]: [string[], string[]] = [[], []];
  for (const node of await client.call("GET /nodes")) {
    const [host, port] = node.ManagerStatus?.Addr.split(":") ?? [];
    if (!host) continue;
    const target = sshTargetOf(node);
    const address = target && isPrivate(host) && (await sshAddress(target, { direct: true }));
    if (address && isPublic(address)) external.push(`${address}:${Number(port) + 1}`);
    advertised.push(`${host}:${Number(port) + 1}`);
  }
  return external.length > 0 ? [...external, ...advertised].slice(0, MAX_ADDRESSES) : undefined;
}
