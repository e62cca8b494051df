// Reconfigures a single-node cluster when machines join. Its address was a guess, and they reveal which network is shared.
import type { Node } from "@creel/shared/api/nodes";
import { isPrivate, isPublic } from "@creel/shared/public-address";
import { isRefusedOrUnsupported } from "../error.ts";
import type { Client } from "../rest/client.ts";
import { requireSupportedRelease } from "../rest/release.ts";
import { sshAddress } from "../ssh/address.ts";
import { probe } from "./addresses.ts";
import type { JoiningMachine } from "./joining.ts";
import { onAll } from "./machine.ts";
import { nodeReadinessProblem, STEP_MS, sshTargetOf } from "./nodes.ts";
import { waitUntilNoProblem } from "./progress.ts";

/**
 * A better `ADDRESS:PORT` for the only node, reachable from all joining machines and preferably private; undefined to keep the
 * current one.
 */
export async function betterAddress(
  cluster: Client,
  node: Node,
  all: JoiningMachine[],
): Promise<string | undefined> {
  const target = sshTargetOf(node);
  // A node without an SSH label was set up manually, so keep its address.
  if (!target) return undefined;
  const [current = "", port] = node.ManagerStatus?.Addr.split(":") ?? [];
  const own = (await cluster.call("POST /creel/paths")).Nodes[0]?.Addresses;
  if (!own) return undefined;
  const translated = [(await sshAddress(target, { direct: true })) ?? ""].filter(isPublic);
  const isSuitable = (address: string): boolean =>
    all.every(
      ({ facts, candidates }) =>
        !facts.addresses.includes(address) &&
        candidates.some((each) => isPrivate(each) === isPrivate(address)),
    );
  const endpoints = [...new Set([current, ...own, ...translated])]
    .filter(isSuitable)
    .sort((a, b) => Number(isPrivate(b)) - Number(isPrivate(a)))
    .map((address) => `${address}:${port}`);
  const reached = await onAll(all, ({ machine }) => probe(machine, endpoints));
  const best = endpoints.find((endpoint) => reached.every((each) => each.get(endpoint) === "open"));
  return best === node.ManagerStatus?.Addr ? undefined : best;
}

/** Gives the only node another address. Its containers keep running. */
export async function moveNode(cluster: Client, { ID: id }: Node, endpoint: string): Promise<void> {
  await cluster.call("POST /creel/address", { body: { AdvertiseAddr: endpoint, FollowAddress: true } });
  const findProblem = async (): Promise<string | undefined> => {
    const node = await cluster.call("GET /nodes/:id", { params: { id } });
    return node.ManagerStatus?.Addr === endpoint
      ? nodeReadinessProblem(node)
      : "it still has its old address";
  };
  await waitUntilNoProblem(
    cluster,
    STEP_MS,
    findProblem,
    (problem) => `the manager has not moved to ${endpoint}: ${problem}`,
  );
}

/** Enables traffic encryption before a second node joins, unless the user has configured it. Returns warnings. */
export async function encryptByDefault(cluster: Client): Promise<string[]> {
  const { Version, Spec } = await cluster.call("GET /swarm");
  if (Spec.NetworkConfig?.EncryptTraffic !== undefined) return [];
  await requireSupportedRelease(cluster);
  const body = { ...Spec, NetworkConfig: { EncryptTraffic: true } };
  try {
    await cluster.call("POST /swarm/update", { query: { version: Version.Index }, body });
  } catch (error) {
    if (!isRefusedOrUnsupported(error)) throw error;
    return [(error as Error).message];
  }
  return [];
}
