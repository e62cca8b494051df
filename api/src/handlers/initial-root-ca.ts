import { sleep } from "@creel/shared";
import { ControlRequest } from "@creel/shared/gen/cluster/v1/control.ts";
import type { ApiContext } from "../context.ts";

const MAX_WAIT_MS = 30_000;
const POLL_MS = 50;

/**
 * Rotates a cluster that was just created to the user's root certificate, and waits for that, as it changes
 * the join tokens. If the root is rejected, the node leaves the new cluster.
 */
export async function rotateToGivenRoot(
  { cluster, membership, clock }: ApiContext,
  certificate: string,
  key: string,
): Promise<void> {
  const current = async () => (await cluster.view()).cluster();
  try {
    const { meta, spec } = await current();
    const value = {
      version: meta?.version ?? 0,
      spec,
      signingCaCert: Buffer.from(certificate),
      signingCaKey: Buffer.from(key),
    };
    await cluster.control(ControlRequest.fromPartial({ kind: { $case: "updateCluster", value } }));
  } catch (error) {
    await membership.leave(true);
    throw error;
  }
  const end = clock.now() + MAX_WAIT_MS;
  while ((await current()).rootCa?.rotation && clock.now() < end) await sleep(clock, POLL_MS);
}
