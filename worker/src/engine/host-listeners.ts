import { type Clock, unless, withTimeout } from "@creel/shared";
import type { HostListener } from "@creel/shared/gen/engine/v1/network.ts";

const MAX_WAIT_MS = 1_000;

/**
 * Wraps the engine's call that lists the ports of the host's programs, which queues behind network changes. A new session
 * needs the list and must not wait for those, so the previous list stands in if the call is slow or fails.
 */
export function latestListeners(
  list: () => Promise<HostListener[]>,
  clock: Clock,
): () => Promise<HostListener[]> {
  let latest: HostListener[] | undefined;
  let pending: Promise<void> | undefined;

  async function refresh(): Promise<void> {
    // the next call tries again
    latest = await list().catch(() => latest ?? []);
    pending = undefined;
  }

  return async () => {
    pending ??= refresh();
    if (latest) await withTimeout(clock, MAX_WAIT_MS, "listing ports", pending).catch(unless("timeout"));
    else await pending;
    return latest ?? [];
  };
}
