import { append, isCreelError, sleep } from "@creel/shared";
import type { NetworkAttachment } from "@creel/shared/gen/engine/v1/container.ts";
import type { ApiContext } from "../context.ts";
import { gatewayWarnings } from "../map/network-warnings.ts";

const BUILTIN = ["bridge", "host", "none"];
const RELEASE_TIMEOUT_MS = 3_000;
const POLL_INTERVAL_MS = 100;

/**
 * Runs `connect` with addresses reserved on those of the `networks` that belong to the cluster, where the
 * managers assign them. The engine handles local networks, and rejects unknown ones. `connect` receives
 * warnings about the networks' options that have no effect.
 */
export async function withNetworkAttachments<T>(
  { engine, cluster }: ApiContext,
  networks: NetworkAttachment[],
  connect: (warnings: string[]) => Promise<T>,
): Promise<T> {
  const wanted = networks.filter(({ network }) => !BUILTIN.includes(network));
  const local = wanted.length > 0 ? (await engine.networks.list({})).networks : [];
  const isInCluster = ["active", "pending"].includes(cluster.local().state);
  const warnings: string[] = [];
  const reservations: { release(): void }[] = [];
  try {
    for (const attachment of wanted) {
      const { network, address, address6 } = attachment;
      const exact = local.find(({ id, name }) => id === network || name === network);
      const found = exact ?? local.find(({ id }) => id.startsWith(network));
      if (found) append(warnings, gatewayWarnings(found));
      if (!isInCluster || (found && exact?.driver !== "overlay")) continue;
      const reservation = await cluster.attachNetwork(network, address || address6);
      reservations.push(reservation);
      attachment.address = reservation.address;
    }
    return await connect(warnings);
  } finally {
    for (const reservation of reservations) reservation.release();
  }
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
