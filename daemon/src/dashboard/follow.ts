import type { ApiContext } from "@creel/api";
import { changesOf, type Manager } from "@creel/manager";
import { messageOf, type Timer } from "@creel/shared";
import { DASHBOARDS, dashboardOf } from "@creel/shared/kinds/dashboard";

const RETRY_MS = 5_000;

/**
 * Serves the shared dashboard on this manager while it is published, until the returned function is called. `onPort` gets the
 * loopback port for the proxy, or undefined.
 */
export function followDashboard(
  context: ApiContext,
  manager: Manager,
  onPort: (port: number | undefined) => void,
): () => void {
  let served: { port: number; close(): void } | undefined;
  let pending = Promise.resolve();
  let retry: Timer | undefined;
  let isStopped = false;
  const isWanted = () => !isStopped && dashboardOf(manager.view()) !== undefined;

  function close(): void {
    if (!served) return;
    onPort(undefined);
    served.close();
    served = undefined;
  }

  async function reconcile(): Promise<void> {
    if (!isWanted()) return close();
    // loaded only if it is used, which saves memory
    served ??= await (await import("./serve.ts")).serveDashboard(context, manager);
    if (isWanted()) onPort(served.port);
  }

  function update(): void {
    retry?.cancel();
    pending = pending.then(reconcile).catch((error: unknown) => {
      context.logger.error({ error: messageOf(error) }, "cannot serve the dashboard; retrying");
      retry = context.clock.after(RETRY_MS, update);
    });
  }

  const unsubscribe = manager.onChange((changes) => {
    if (changes.full || changesOf(DASHBOARDS, changes).length > 0) update();
  });
  update();
  return () => {
    isStopped = true;
    unsubscribe();
    close();
    // for a server that is starting
    update();
  };
}
