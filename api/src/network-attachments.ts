import { isCreelError, sleep } from "@creel/shared";
import type { NetworkAttachment } from "@creel/shared/gen/engine/v1/container.ts";
import type { ApiContext } from "./context.ts";
import { gatewayWarnings } from "./map/network-warnings.ts";

const BUILTIN = ["bridge", "host", "none"];
const RELEASE_TIMEOUT_MS = 3_000;
const POLL_INTERVAL_MS = 100;

/**
 * Runs `connect` with addresses reserved on those of the `networks` that belong to the cluster, where the managers
 * assign them. The engine handles local networks, and rejects unknown ones.
 */
export async function withNetworkAttachments<T>(
  context: ApiContext,
  networks: NetworkAttachment[],
  connect: () => Promise<T>,
): Promise<T> {
  const reservations: { release(): void }[] = [];
  try {
    for (const attachment of await clusterNetworks(context, networks)) {
      const reservation = await context.cluster.attachNetwork(
        attachment.network,
        attachment.address || attachment.address6,
      );
      reservations.push(reservation);
      attachment.address = reservation.address;
    }
    return await connect();
  } finally {
    for (const reservation of reservations) reservation.release();
  }
}

async function clusterNetworks(
  { engine, cluster }: ApiContext,
  networks: NetworkAttachment[],
): Promise<NetworkAttachment[]> {
  const candidates = networks.filter(({ network }) => !BUILTIN.includes(network));
  if (candidates.length === 0 || !["active", "pending"].includes(cluster.local().state)) return [];
  const { networks: local } = await engine.networks.list({});
  return candidates.filter(({ network }) => {
    const found = local.find(({ id, name }) => id === network || name === network);
    if (!found) return !local.some(({ id }) => id.startsWith(network));
    return found.driver === "overlay";
  });
}

/** What a container on these networks does not get. */
export async function attachmentWarnings(
  { engine }: ApiContext,
  networks: NetworkAttachment[],
): Promise<string[]> {
  const wanted = networks.map(({ network }) => network).filter((network) => !BUILTIN.includes(network));
  if (wanted.length === 0) return [];
  const { networks: local } = await engine.networks.list({});
  return wanted.flatMap((ref) => {
    const found = local.find(({ name }) => name === ref) ?? local.find(({ id }) => id.startsWith(ref));
    return found ? gatewayWarnings(found) : [];
  });
}

/** Removes a network; retries for a moment, as the addresses of containers just removed are released with a delay. */
export async function retryWhileAttached(context: ApiContext, remove: () => Promise<unknown>): Promise<void> {
  const end = context.clock.now() + RELEASE_TIMEOUT_MS;
  for (;;) {
    try {
      await remove();
      return;
    } catch (error) {
      if (!isCreelError(error, "network_attached") || context.clock.now() >= end) throw error;
    }
    await sleep(context.clock, POLL_INTERVAL_MS);
  }
}
